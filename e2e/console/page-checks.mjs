// Checks that apply to every page, and failure reporting.
import { mkdirSync, readdirSync } from 'node:fs'
import { axe, timeoutMs, short, pollFor } from './tools.mjs'

const screens = { small: { width: 360, height: 740 }, wide: { width: 1280, height: 800 } }

// displayModes returns the modes in which to check the page with this number. axe-core dominates
// the run time and runs once per mode, so --short alternates between two modes.
function displayModes(number) {
  const all = [['wide', 'light'], ['small', 'light'], ['wide', 'dark'], ['small', 'dark']]
  return short ? [all.at(number % 2 ? 0 : -1)] : all
}

// transientError matches the errors of a slow or starting cluster.
const transientError = /deadline|timed?.?out|in time|not.available|not.leader|not.coordinator|load.in.progress/i

export const seen = { pages: 0, findings: 0, templates: new Set() }

export function reportFailure(where, what) {
  seen.findings++
  console.log(`${where}: ${what}`)
}

// unvisited returns the templates that no checked page used.
export function unvisited() {
  const all = readdirSync('actors/web/console/pages').filter(f => f.endsWith('.html')).map(f => f.slice(0, -'.html'.length))
  return all.filter(name => !['layout', 'partials'].includes(name) && !seen.templates.has(name)) // shared by all pages
}

// Tab wraps a browser page with assertions.
export class Tab {
  // Auto-refresh is disabled unless live is set, so that pages are stable during checks.
  static async open(browser, root, { live, ...options } = {}) {
    const page = await browser.newPage({ baseURL: root, viewport: screens.wide, ...options })
    page.setDefaultTimeout(timeoutMs)
    if (!live) await page.addInitScript(() => { window.setInterval = () => {} })
    return new Tab(page, live)
  }

  constructor(page, live) {
    Object.assign(this, { page, live, secrets: [] }) // secrets must not appear in any response
    page.on('pageerror', e => this.reportFailure(e.message))
    page.on('console', m => { // status codes are checked separately
      if (m.type() === 'error' && !/status of (40[0-9]|50[234])/.test(m.text())) this.reportFailure(m.text())
    })
  }

  get path() { return this.page.url().replace(/^\w+:..[^/]+/, '') }

  reportFailure(what) { reportFailure(this.path.slice(0, 100), what) }

  go(path, status) { return this.finishNavigation(this.page.goto(path), status) }

  async press(name, status) {
    const it = this.page.getByRole('link', { name, exact: true }).or(this.page.getByRole('button', { name, exact: true }))
    const [response] = await Promise.all([this.page.waitForNavigation(), it.first().click()])
    return this.finishNavigation(response, status)
  }

  async pressEnter(field) {
    const [response] = await Promise.all([this.page.waitForNavigation(), this.page.press(`[name=${field}]`, 'Enter')])
    return this.finishNavigation(response)
  }

  async finishNavigation(navigation, status = 200) {
    this.status = status
    await this.loaded(await navigation)
    await this.reloadUntil(async () => !await this.isTransientFailure())
    if (await this.isTransientFailure()) await this.wrongStatus()
    return this.response
  }

  // loaded checks every response, so that a reload cannot hide a failure.
  async loaded(response) {
    this.response = response
    if (this.secrets.length > 0) await this.expectAbsent(...this.secrets)
    if (await this.isTransientFailure()) console.log(`${this.path.slice(0, 100)} failed transiently: ${(await this.text()).slice(0, 300)}`)
    else if (response.status() !== this.status) await this.wrongStatus()
  }

  async isTransientFailure() { return this.response.status() >= 502 && transientError.test(await this.text()) }

  async wrongStatus() { this.reportFailure(`status ${this.response.status()}, not ${this.status}: ${(await this.text()).slice(0, 300)}`) }

  // reloadUntil reloads until condition holds, to tolerate a busy machine. It does not retry form
  // results, auto-refreshing pages, or after any failure.
  async reloadUntil(condition) {
    let first = this.response.request()
    while (first.redirectedFrom()) first = first.redirectedFrom()
    if (await condition() || first.method() !== 'GET' || this.live || seen.findings > 0) return
    await pollFor(timeoutMs, async () => {
      await this.loaded(await this.page.reload())
      return await condition() || seen.findings > 0
    })
  }

  // text returns the visible text with normalized whitespace and no thousands separators.
  async text() { return (await this.page.innerText('body')).replaceAll('\u202f', '').replace(/\s+/g, ' ') }

  async expectText(...wanted) {
    let missing
    await this.reloadUntil(async () => {
      const text = await this.text()
      missing = wanted.filter(w => !text.includes(w))
      return missing.length === 0
    })
    for (const w of missing) this.reportFailure(`page does not contain "${w}"`)
  }

  // expectAbsent checks the whole HTML, including hidden content.
  async expectAbsent(...secrets) {
    const all = await this.page.content()
    for (const s of secrets) if (all.includes(s)) this.reportFailure(`page unexpectedly contains "${s}"`)
  }

  // checkPage runs the injection and accessibility checks. In dark mode it also expands all
  // sections.
  async checkPage(name = this.path) {
    seen.pages++
    seen.templates.add(await this.page.getAttribute('body', 'data-page'))
    for (const w of await this.page.evaluate(findInjections)) this.reportFailure(w)
    await this.page.evaluate(axe)
    for (const [screen, colorScheme] of displayModes(seen.pages)) {
      await this.page.emulateMedia({ colorScheme })
      if (colorScheme === 'dark') await this.page.$$eval('details', all => all.forEach(d => { d.open = true }))
      await this.page.setViewportSize(screens[screen])
      for (const w of await this.page.evaluate(findAccessibilityIssues)) this.reportFailure(`(${screen}, ${colorScheme}) ${w}`)
      await this.saveScreenshot(`${name}-${screen}-${colorScheme}`)
    }
    await this.page.setViewportSize(screens.wide)
  }

  async saveScreenshot(name) {
    if (!process.env.SCREENSHOTS) return
    mkdirSync(process.env.SCREENSHOTS, { recursive: true })
    const file = name.replace(/%.*(?=-\w+-\w+$)/, 'hostile').replace(/\W+/g, '-').replace(/^-(console-)?/, '')
    await this.page.screenshot({ fullPage: true, path: `${process.env.SCREENSHOTS}/${file}.png` })
  }
}

// findInjections runs in the page and reports unescaped content. It inspects the DOM, because the
// Content-Security-Policy would stop an injected script from running.
function findInjections() {
  const wrong = []
  if (document.title === 'broken in') wrong.push('a record was run as a script')
  if (document.querySelector('script:not([src$="./script.js"]), [onerror]')) wrong.push('record content was injected as HTML')
  const raw = /.{0,30}[\0-\x08\x0b-\x1f\x7f\u202a-\u202e]/.exec(document.documentElement.textContent)
  if (raw) wrong.push(`unescaped control character: ${encodeURI(raw[0].toWellFormed())}`)
  const size = document.documentElement.outerHTML.length
  if (size > 1 << 20) wrong.push(`the page has ${size} characters`)
  return wrong
}

// findAccessibilityIssues runs in the page and reports axe-core violations, a wrapped navigation
// and horizontal overflow.
async function findAccessibilityIssues() {
  const { violations } = await window.axe.run({ resultTypes: ['violations'] })
  const where = v => v.nodes.slice(0, 3).map(n => `${n.target} ${n.any[0]?.message ?? ''}`).join('; ')
  const wrong = violations.map(v => `${v.id}: ${v.help}: ${where(v)}`)
  const rows = new Set([...document.querySelectorAll('header nav a')].map(a => a.offsetTop)).size
  if (innerWidth >= 1280 && rows > 1) wrong.push(`the navigation has ${rows} rows`)
  const over = document.documentElement.scrollWidth - innerWidth
  return over > 0 ? [...wrong, `${over} pixels wider than the screen`] : wrong
}
