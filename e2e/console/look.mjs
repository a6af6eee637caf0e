// What is asked of every page that is shown, and what was found.
import { mkdirSync, readdirSync } from 'node:fs'
import { axe, patience, short, within } from './tools.mjs'

const screens = { small: { width: 360, height: 740 }, wide: { width: 1280, height: 800 } }

// ways are how the page of a number is looked at. Most of the time goes into axe-core, once for each
// way: in the short pass pages take turns.
function ways(number) {
  const all = [['wide', 'light'], ['small', 'light'], ['wide', 'dark'], ['small', 'dark']]
  return short ? [all.at(number % 2 ? 0 : -1)] : all
}

// passing is what a page says when the cluster was too slow, or is not ready yet.
const passing = /deadline|timed?.?out|in time|not.available|not.leader|not.coordinator|load.in.progress/i

export const seen = { pages: 0, findings: 0, templates: new Set() }

export function found(where, what) {
  seen.findings++
  console.log(`${where}: ${what}`)
}

// unvisited are the templates of which no page was looked at.
export function unvisited() {
  const all = readdirSync('actors/broker/console/pages').filter(f => f.endsWith('.html')).map(f => f.slice(0, -'.html'.length))
  return all.filter(name => !['frame', 'parts'].includes(name) && !seen.templates.has(name)) // these are in all
}

// Tab is one of a browser.
export class Tab {
  // Unless it is live its pages are not loaded again, so that they stay as they are while judged.
  static async open(browser, root, { live, ...options } = {}) {
    const page = await browser.newPage({ baseURL: root, viewport: screens.wide, ...options })
    page.setDefaultTimeout(patience)
    if (!live) await page.addInitScript(() => { window.setInterval = () => {} })
    return new Tab(page, live)
  }

  constructor(page, live) {
    Object.assign(this, { page, live, secrets: [] }) // no load of a page may have any of the secrets
    page.on('pageerror', e => this.found(e.message))
    page.on('console', m => { // statuses are judged by who expects them
      if (m.type() === 'error' && !/status of (40[0-9]|50[234])/.test(m.text())) this.found(m.text())
    })
  }

  get path() { return this.page.url().replace(/^\w+:..[^/]+/, '') }

  found(what) { found(this.path.slice(0, 100), what) }

  go(path, status) { return this.arrive(this.page.goto(path), status) }

  async press(name, status) {
    const it = this.page.getByRole('link', { name, exact: true }).or(this.page.getByRole('button', { name, exact: true }))
    const [answer] = await Promise.all([this.page.waitForNavigation(), it.first().click()])
    return this.arrive(answer, status)
  }

  async arrive(coming, status = 200) {
    this.status = status
    await this.loaded(await coming)
    await this.reloadUntil(async () => !await this.late())
    if (await this.late()) await this.wrongStatus()
    return this.answer
  }

  // loaded judges a load of a page, so that the next one hides nothing.
  async loaded(answer) {
    this.answer = answer
    if (this.secrets.length > 0) await this.lacks(...this.secrets)
    if (await this.late()) console.log(`${this.path.slice(0, 100)} is late: ${(await this.text()).slice(0, 300)}`)
    else if (answer.status() !== this.status) await this.wrongStatus()
  }

  async late() { return this.answer.status() >= 502 && passing.test(await this.text()) }

  async wrongStatus() { this.found(`status ${this.answer.status()}, not ${this.status}: ${(await this.text()).slice(0, 300)}`) }

  // reloadUntil gives a cluster on a busy machine time. What a form has led to has to be right at
  // once, a live page is to load itself, and after a finding nothing is waited for.
  async reloadUntil(is) {
    let first = this.answer.request()
    while (first.redirectedFrom()) first = first.redirectedFrom()
    if (await is() || first.method() !== 'GET' || this.live || seen.findings > 0) return
    await within(patience, async () => {
      await this.loaded(await this.page.reload())
      return await is() || seen.findings > 0
    })
  }

  // text is what can be read, with plain blanks, and numbers in one piece.
  async text() { return (await this.page.innerText('body')).replaceAll('\u202f', '').replace(/\s+/g, ' ') }

  async has(...wanted) {
    let missing
    await this.reloadUntil(async () => {
      const text = await this.text()
      missing = wanted.filter(w => !text.includes(w))
      return missing.length === 0
    })
    for (const w of missing) this.found(`does not say "${w}"`)
  }

  // lacks looks at all that was sent, whether it is shown or not.
  async lacks(...secrets) {
    const all = await this.page.content()
    for (const s of secrets) if (all.includes(s)) this.found(`has "${s}"`)
  }

  // look judges the page. In the dark what is folded is opened.
  async look(name = this.path) {
    seen.pages++
    seen.templates.add(await this.page.getAttribute('body', 'data-page'))
    for (const w of await this.page.evaluate(harm)) this.found(w)
    await this.page.evaluate(axe)
    for (const [screen, colorScheme] of ways(seen.pages)) {
      await this.page.emulateMedia({ colorScheme })
      if (colorScheme === 'dark') await this.page.$$eval('details', all => all.forEach(d => { d.open = true }))
      await this.page.setViewportSize(screens[screen])
      for (const w of await this.page.evaluate(hindrances)) this.found(`(${screen}, ${colorScheme}) ${w}`)
      await this.picture(`${name}-${screen}-${colorScheme}`)
    }
    await this.page.setViewportSize(screens.wide)
  }

  async picture(name) {
    if (!process.env.SHOTS) return
    mkdirSync(process.env.SHOTS, { recursive: true })
    const file = name.replace(/%.*(?=-\w+-\w+$)/, 'hostile').replace(/\W+/g, '-').replace(/^-(console-)?/, '')
    await this.page.screenshot({ fullPage: true, path: `${process.env.SHOTS}/${file}.png` })
  }
}

// harm runs in a page, and returns what records and names have done to it. That no script ran is
// not enough: the policy would keep one from running that should not be there.
function harm() {
  const wrong = []
  if (document.title === 'broken in') wrong.push('a record was run as a script')
  if (document.querySelector('script:not([src="/console/script.js"]), [onerror]')) wrong.push('a record is a part of the page')
  const raw = /.{0,30}[\0-\x08\x0b-\x1f\x7f\u202a-\u202e]/.exec(document.documentElement.textContent)
  if (raw) wrong.push(`a control character is not made visible: ${encodeURI(raw[0].toWellFormed())}`)
  const size = document.documentElement.outerHTML.length
  if (size > 1 << 20) wrong.push(`the page has ${size} characters`)
  return wrong
}

// hindrances runs in a page, and returns what keeps somebody from using it.
async function hindrances() {
  const { violations } = await window.axe.run({ resultTypes: ['violations'] })
  const where = v => v.nodes.slice(0, 3).map(n => `${n.target} ${n.any[0]?.message ?? ''}`).join('; ')
  const wrong = violations.map(v => `${v.id}: ${v.help}: ${where(v)}`)
  const over = document.documentElement.scrollWidth - innerWidth
  return over > 0 ? [...wrong, `${over} pixels wider than the screen`] : wrong
}
