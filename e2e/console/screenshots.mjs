// Retakes docs/img/console-*.png. Run `./task observe -- --fresh` for five minutes, then run
// `node e2e/console/screenshots.mjs [URL]` in the repository root.
import { browserPath, chromium, timeoutMs } from './tools.mjs'

const root = process.argv[2] ?? 'http://localhost:9094'
const browser = await chromium.launch({ executablePath: browserPath() })
const page = await browser.newPage({ baseURL: root })
page.setDefaultTimeout(timeoutMs)
await page.goto('/console/traces')
const trace = await page.locator('.requests .code a').nth(5).evaluate(a => a.pathname + a.hash)
for (const [name, path, width, height, colorScheme = 'light'] of [
  ['cluster', '', 1200, 560],
  ['settings', 'topics/demo-orders/settings', 1200, 785],
  ['events', 'events', 1200, 529],
  ['messages', 'topics/demo-orders/messages', 1200, 480],
  ['group', 'group?name=demo-analytics', 1200, 720, 'dark'],
  ['traces', 'traces?order=slowest', 1200, 370],
  ['trace', trace.replace('/console/', ''), 1200, 760],
  ['dashboard', 'dashboards?range=5m', 1200, 785],
  ['phone', '', 360, 720],
]) {
  await page.setViewportSize({ width, height })
  await page.emulateMedia({ colorScheme })
  const response = await page.goto('/console/' + path)
  if (!response.ok()) throw new Error(`${response.url()} returned status ${response.status()}`)
  await page.getByText('has not been observed for long enough').waitFor({ state: 'hidden' })
  await page.screenshot({ path: `docs/img/console-${name}.png` })
}
await browser.close()
