// What programs do every day with the TypeScript SDK.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { AuthenticationError, Sandbox } from 'e2b'

const sandbox = await Sandbox.create({ metadata: { job: 'a b&c' }, envs: { GREETING: 'grüß dich' } })
const listed = await Sandbox.list({ query: { metadata: { job: 'a b&c' } } }).nextItems()
assert.deepEqual(listed.map((found) => found.sandboxId), [sandbox.sandboxId])
await assert.rejects(Sandbox.create({ apiKey: `e2b_${'0'.repeat(40)}` }), AuthenticationError)

const { commands, files, pty } = sandbox
assert.equal((await commands.run('echo $GREETING $(whoami) $PWD')).stdout, 'grüß dich user /home/user\n')
assert.equal((await commands.run('sudo whoami')).stdout, 'root\n')
await assert.rejects(commands.run('echo no >&2; exit 3'), { exitCode: 3, stderr: 'no\n' })

const content = randomBytes(3 << 20)
await files.write('work/a', new Blob([content]))
let notify
const event = new Promise<{ name: string }>((resolve) => (notify = resolve))
const watcher = await files.watchDir('work', notify)
await files.rename('work/a', 'work/b')
assert.equal((await event).name, 'a')
await watcher.stop()
assert.deepEqual((await files.list('work')).map((entry) => entry.path), ['/home/user/work/b'])
assert.ok(content.equals(await files.read('work/b', { format: 'bytes' })))

let screen = ''
const terminal = await pty.create({ cols: 91, rows: 17, onData: (data) => void (screen += Buffer.from(data)) })
await pty.sendInput(terminal.pid, Buffer.from('stty size; exit\n'))
await terminal.wait()
assert.match(screen, /17 91/)

const reader = await commands.run('read line; echo got $line', { background: true, stdin: true, timeoutMs: 0 })
await reader.disconnect()
await sandbox.pause()
assert.equal((await sandbox.getInfo()).state, 'paused')
const resumed = await Sandbox.connect(sandbox.sandboxId)
const sameReader = await resumed.commands.connect(reader.pid)
await resumed.commands.sendStdin(reader.pid, 'it\n')
assert.equal((await sameReader.wait()).stdout, 'got it\n')

await resumed.kill()
assert.equal(await resumed.isRunning(), false)
console.log('complete')
