// Loaded before E2B's JavaScript tests. The SDKs allow a minute for a request or a cell, and an emulated guest can need
// longer to start a kernel. This makes timers of exactly that length four times as long.
const lengthen = (ms) => (ms === 60_000 ? 4 * ms : ms)

globalThis.setTimeout = new Proxy(setTimeout, { apply: (start, _, [call, ms, ...rest]) => start(call, lengthen(ms), ...rest) })
AbortSignal.timeout = new Proxy(AbortSignal.timeout, { apply: (start, owner, [ms]) => start.call(owner, lengthen(ms)) })
