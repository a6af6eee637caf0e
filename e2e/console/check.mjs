// Uses the console of a real cluster in a real browser. Each page is looked at small, wide, light
// and dark (look.mjs), and no template may be left out. `task console:check` runs it; with
// SHOTS=dir it leaves pictures, and with names of scenes as arguments it plays only those. With --short
// it is what `task test:full` has time for: a few scenes, and each page in one way.
import { readFileSync } from 'node:fs'
import { alice, attack, beyond, fill, highest, hostile, large, start } from './cluster.mjs'
import { found, seen, Tab, unvisited } from './look.mjs'
import { browserPath, chromium, only, short, until } from './tools.mjs'

const shown = '␇␛[31m⟨202E⟩' + attack // what people see of a hostile name
const hostileGroup = '/console/group?name=' + encodeURIComponent(hostile)

// links looks at all that links lead to from the first page, one of each kind.
async function links(open, cluster) {
  const tab = await open()
  const kinds = new Map([['/console/', '/console/'], ['crew', '/console/group?name=crew']])
  for (const path of kinds.values()) {
    const answer = await tab.go(path)
    if (!answer.headers()['content-type'].startsWith('text/html')) continue // it is for programs
    for (const href of await tab.page.$$eval('a[href]', all => all.map(a => a.href))) {
      const url = new URL(href)
      const kind = url.pathname.replace(/\/\d+/g, '/N') + [...url.searchParams.keys()].sort()
      const page = url.origin === cluster.root && /^\/(console\/|statusz)(?!login)/.test(url.pathname) && !/\/(key|value)$/.test(url.pathname)
      if (page && !kinds.has(kind)) kinds.set(kind, url.pathname + url.search)
    }
    await tab.look()
  }
}

// everyPage looks at a page of each template.
async function everyPage(open) {
  const tab = await open()
  for (const [path, ...texts] of [
    ['', 'nodes up 3 of 3'], ['nodes/1', 'orders-0'], ['topics', 'payments', 'retention.ms = 3600000'], ['new-topic'],
    ['topics/orders', 'retention.ms'], ['topics/payments/0', 'open since offset 2'], ['topics/orders/new'],
    ['topics/payments/messages', 'aborted taken back', 'open undecided'], ['topics/orders/2/0', 'traced'], ['topics/dlq.orders/0/0/redrive'],
    ['groups', 'billing', 'crew', shown], ['group?name=billing', 'orders-0 3 6 3'], ['group/reset?name=billing'],
    ['group/letters?name=crew', `orders-0 at ${beyond}`], ['group/redrive?name=crew'],
    ['transactions', `${shown} Ongoing`], ['access', 'alice', 'shelf-0'], ['quotas', 'alice'],
  ]) {
    await tab.go('/console/' + path)
    await tab.has(...texts)
    await tab.look()
  }
}

async function attacks(open) {
  const tab = await open()
  for (const [path, status, ...texts] of [
    ['/console/topics/orders/0/0', 200, shown],
    ['/console/topics/orders/0/1', 200, `"id": ${beyond}`],
    ['/console/topics/orders/0/2?as=text', 200, '␇␛[31m⟨202E⟩␇'],
    ['/console/topics/orders/messages?key=' + encodeURIComponent(hostile), 200, '2 messages', shown],
    ['/console/topics?find=' + encodeURIComponent(hostile), 200, shown],
    [hostileGroup, 200, shown, 'stable'],
    [hostileGroup.replace('?', '/reset?'), 200, `Stop them first: ${shown}`],
    ['/console/topics/' + encodeURIComponent(hostile), 400],
  ]) {
    await tab.go(path, status)
    await tab.has(...texts)
    await tab.look()
  }
}

async function largeValue(open) {
  const tab = await open()
  await tab.go('/console/topics/scans/messages')
  await tab.has('1 message;', attack)
  await tab.press('0')
  await tab.has(attack, 'This is the beginning: it has 10.0 MiB.')
  await tab.look('large-value')
  const [download] = await Promise.all([tab.page.waitForEvent('download'), tab.page.click('#value a')])
  if (!readFileSync(await download.path()).equals(large)) tab.found('the download is not the value')
}

// farOffsets are those of a group, a letter and a path: no log comes so far.
async function farOffsets(open) {
  const tab = await open()
  await tab.go(hostileGroup)
  await tab.has(`orders-0 ${beyond}`, `orders-1 ${highest}`)
  await tab.press('orders-1')
  if (await tab.page.inputValue('[name=at]') !== highest) tab.found('the offset has become another')
  await tab.go('/console/group/letters?name=crew')
  await tab.press(`orders-0 at ${beyond}`, 404)
  await tab.has(`there is no record at offset ${beyond}`)
  await tab.look()
}

async function transactions(open) {
  const tab = await open()
  await tab.go('/console/transactions')
  await tab.has(`${shown} Ongoing`, 'payments-0 2 offsets held back')
  await tab.press('payments-0')
  await tab.has('open since offset 2')
  await tab.press('Messages')
  await tab.has('aborted taken back', 'open undecided', 'held back waiting')
  await tab.look('fates')
}

async function secondPage(open) {
  const tab = await open()
  await tab.go('/console/access?find=shelf')
  await tab.has('1 to 50 of 52')
  await tab.press('next →')
  await tab.has('51 to 52 of 52')
  await tab.look()
  await tab.press('← before')
  await tab.has('1 to 50 of 52')
}

// limited is a user who may read one topic and one group.
async function limited(open) {
  const tab = await open({ httpCredentials: alice })
  const others = ['payments', 'undecided', 'scans', 'dlq.orders', 'crew', 'shelf', 'bob']
  await tab.go('/console/topics')
  await tab.has('payments', 'scans') // so far as who may do everything
  tab.secrets = others
  await tab.press('Log in')
  await tab.has('alice', 'Topics 1 ')
  for (const [path, status, ...texts] of [
    ['topics', 200, 'Topics 1 ', 'orders'], ['topics/orders/messages', 200, 'traced'], ['topics/orders/0', 200, 'is not told'],
    ['groups', 200, 'Groups 1 ', 'billing'], ['group?name=billing', 200, 'orders-0'], ['transactions', 200, 'Transactions 0 '],
    ['access', 200, 'ACLs are not known'], ['quotas', 403], ['', 403], ['nodes/1', 403],
  ]) {
    await tab.go('/console/' + path, status)
    await tab.has('alice', ...texts)
    await tab.look('alice-' + path)
  }
  tab.secrets = [] // from here on she names them herself
  await tab.go('/console/access')
  await tab.lacks('There are none.', 'None.') // there are, and they are not hers to see
  for (const path of ['topics/payments', 'topics/payments/messages', 'topics/payments/0/2', 'topics/payments/0/2/value', 'group?name=crew', 'group/letters?name=crew']) {
    await tab.go('/console/' + path, 403)
    await tab.lacks('undecided', 'orders')
  }
  await tab.go('/console/topics/orders/new')
  await tab.press('Write', 403)
  await tab.has('it was not done')
  await tab.look('alice-writes')
}

async function wrongPassword(open) {
  const tab = await open({ httpCredentials: { ...alice, password: 'guessed' } })
  await tab.go('/console/login', 401)
  await tab.has('wrong user or password', 'Log in')
  await tab.lacks('alice')
}

async function withoutScripts(open) {
  const tab = await open({ javaScriptEnabled: false })
  await tab.go('/console/')
  await tab.has('nodes up 3 of 3')
  if (await tab.page.isVisible('.live')) tab.found('says that it is kept up to date')
  for (const link of ['Topics', 'orders', 'Messages']) await tab.press(link)
  await tab.page.fill('[name=find]', 'traced')
  await tab.press('Show')
  await tab.page.click('summary')
  await tab.has('1 message;', 'Trace 0af7651916cd43dd8448eb211c80319c')
  for (const link of ['Groups', 'billing']) await tab.press(link)
  await tab.has('orders-0 3 6 3')
}

// liveTail is on a phone. Records come by themselves, and the reader stays where they were.
async function liveTail(open, cluster) {
  const tab = await open({ live: true, viewport: { width: 360, height: 740 } }), { page } = tab
  const comes = async text => {
    cluster.troupe('', 'produce', 'orders', '--partition', '2', text + hostile)
    await until(`"${text}" is shown`, async () => (await tab.text()).includes(text + shown))
  }
  await tab.go('/console/topics/orders/messages?partition=2')
  await page.check('[name=live]')
  await tab.press('Show')
  await page.click('#m2-0 summary')
  await comes('the first')
  await tab.has('Trace 0af7651916cd43dd8448eb211c80319c', 'kept up to date')
  await page.focus('#r2-0 a')
  await page.$eval('.wide', table => { table.scrollLeft = 100 })
  await comes('the second')
  if (await page.locator('#r2-0 a:focus').count() !== 1) tab.found('the keyboard has lost its place')
  if (await page.evaluate(() => document.querySelector('.wide').scrollLeft) !== 100) tab.found('the table has jumped back')
  await page.keyboard.press('/')
  await tab.look('live-tail') // it stands still for who types
}

// forms have to do what they say: what a browser sends, the console has to take for its own.
async function forms(open) {
  const tab = await open(), { page } = tab
  await tab.go('/console/new-topic')
  await page.fill('[name=name]', 'by-a-form')
  await tab.press('Create')
  if (tab.path !== '/console/topics/by-a-form') tab.found('is not the new topic')
  await tab.press('Write')
  await page.fill('[name=value]', attack)
  await tab.press('Write')
  await tab.has('Offset 0', attack)
}

async function reset(open) {
  const tab = await open(), { page } = tab
  await tab.go('/console/group/reset?name=billing')
  await page.selectOption('[name=to]', 'offset')
  await page.fill('[name=at]', '2')
  await tab.press('Plan')
  await tab.has('orders-0 3 2', 'orders-1 1 1')
  await tab.look('reset-plan')
  await tab.press(await page.innerText('button.risk'))
  await tab.has('orders-0 2 ', 'orders-1 1 ')
}

async function redrive(open) {
  const tab = await open(), { page } = tab
  await tab.go('/console/topics/dlq.orders/0/0')
  await tab.press('Write again')
  await tab.look()
  await tab.press('Write it to orders')
  await tab.has('letter 0 ', 'troupe.redriven.letter')
  await tab.go('/console/group/letters?name=crew')
  for (const offset of [0, 1]) await page.uncheck(`[aria-label="write orders-0 at ${offset} again"]`)
  await tab.press('Write again what is ticked')
  await tab.has('1 record written again')
  await tab.look('letters-written')
  await tab.go('/console/topics/orders/messages?find=letter')
  await tab.has('2 messages', `letter ${beyond} `)
}

async function redriveAll(open) {
  const tab = await open({ live: true })
  await tab.go('/console/group/redrive?name=crew&old=1&rate=1')
  await tab.press('Write them again')
  await tab.has('So far')
  await until('all are written', async () => (await tab.text()).includes('Done: 3 records written again'))
  await tab.go(tab.path) // now it stands still
  await tab.look('redriven')
}

async function throttled(open, cluster) {
  const tab = await open()
  cluster.troupe('', 'quota', 'alter', '--client-id', hostile, '--set', 'producer_byte_rate=1000')
  const producer = await cluster.producer(hostile)
  await producer.send({ topic: 'scans', messages: [{ value: Buffer.alloc(100_000) }] })
  await until('it is throttled', async () => await tab.go('/console/quotas') && (await tab.text()).includes('Throttled now'))
  await tab.has(`${shown} node`)
  await tab.look('throttled')
}

async function deadNode(open, cluster) {
  const tab = await open()
  await cluster.kill(3)
  await until('it is missed', async () => await tab.go('/console/') && /node 3 down.*holds back/.test(await tab.text()))
  await tab.look('dead-node')
  for (const [path, text] of [['/console/nodes/3', 'What is wrong'], ['/console/topics/orders/0', 'node is down'], ['/statusz', 'not healthy']]) {
    await tab.go(path)
    await tab.has(text)
    await tab.look('dead-node' + path)
  }
}

// The open transaction has a quarter of an hour, and comes first; what changes something, last.
const scenes = [transactions, links, attacks, largeValue, farOffsets, secondPage, limited, wrongPassword,
  withoutScripts, liveTail, forms, reset, redrive, redriveAll, throttled, deadNode]
const shortScenes = [everyPage, attacks, largeValue, limited]

async function play(scene, browser, cluster) {
  const [begun, pages] = [Date.now(), seen.pages]
  try {
    await scene(options => Tab.open(browser, cluster.root, options), cluster)
  } catch (e) {
    found(scene.name, e.stack)
  }
  for (const context of browser.contexts()) await context.close()
  console.log(`${scene.name}: ${seen.pages - pages} pages in ${Math.round((Date.now() - begun) / 1000)} s`)
}

const program = short ? shortScenes : scenes
for (const name of only) if (!program.some(s => s.name === name)) found(name, 'there is no such scene')
const browser = await chromium.launch({ executablePath: browserPath() })
const cluster = await start()
try {
  await fill(cluster)
  for (const scene of program) if (only.length === 0 || only.includes(scene.name)) await play(scene, browser, cluster)
} finally {
  await browser.close()
  await cluster.stop()
}
if (only.length === 0) for (const name of unvisited()) found(name + '.html', 'no page of it was looked at')
console.log(`${seen.pages} pages, ${seen.findings} findings`)
process.exit(seen.findings > 0 ? 1 : 0)
