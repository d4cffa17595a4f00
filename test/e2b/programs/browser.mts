// browser.mts CHROMIUM KEY_HASH: prints what the page of web_page.py shows. KEY_HASH identifies the server's TLS key.
import { readFileSync } from 'node:fs'
import { Sandbox } from 'e2b'
import { chromium } from 'playwright-core'

const [executablePath, keyHash] = process.argv.slice(2)
const sandbox = await Sandbox.create()
await sandbox.files.write('web_page.py', readFileSync('web_page.py', 'utf8'))
await (await sandbox.commands.run('python3 web_page.py', { background: true, timeoutMs: 0 })).disconnect()
await sandbox.commands.run('until curl -s 127.0.0.1:8000; do sleep 1; done')

const browser = await chromium.launch({
  executablePath,
  args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-sync',
    '--disable-component-update', `--ignore-certificate-errors-spki-list=${keyHash}`,
    `--host-resolver-rules=MAP *.${process.env.E2B_DOMAIN} 127.0.0.1, MAP * ~NOTFOUND`],
})
try {
  const page = await browser.newPage()
  page.setDefaultTimeout(120_000)
  await page.goto(`https://${sandbox.getHost(8000)}/`)
  console.log(await page.title())
  console.log(await page.locator('output:not(:empty)').textContent())
} finally {
  await browser.close()
  await sandbox.kill()
}
