// Checks how a browser's login ends, both directly and over HTTPS through a proxy.
import { alice } from './cluster.mjs'
import { startProxy } from './proxy.mjs'
import { until } from './tools.mjs'

// logIn responds to the login dialog once, and cancels later dialogs. Playwright's httpCredentials
// would log in again.
async function logIn(tab, root, credentials) {
  const cdp = await tab.page.context().newCDPSession(tab.page)
  const send = (method, params) => cdp.send(method, params).catch(() => {}) // navigation cancels requests
  let dialog = { response: 'ProvideCredentials', ...credentials }
  cdp.on('Fetch.requestPaused', ({ requestId }) => send('Fetch.continueRequest', { requestId }))
  cdp.on('Fetch.authRequired', ({ requestId }) => send('Fetch.continueWithAuth', { requestId, authChallengeResponse: dialog }))
  await cdp.send('Fetch.enable', { handleAuthRequests: true })

  await tab.go(root + '/console/login')
  dialog = { response: 'CancelAuth' }
}

// onEachRoute calls check with a new tab and the root URL of the node, and then of the proxy.
async function onEachRoute(open, cluster, check) {
  const proxy = await startProxy(cluster)
  try {
    for (const root of [cluster.root, proxy.root]) {
      const tab = await open({ live: true, httpCredentials: undefined, ignoreHTTPSErrors: true })
      await check(tab, root)
      await tab.page.close()
    }
  } finally {
    proxy.close()
  }
}

// logout checks that the browser discards its cached credentials.
export function logout(open, cluster) {
  return onEachRoute(open, cluster, async (tab, root) => {
    await logIn(tab, root, alice)
    await tab.go(root + '/console/topics')
    await tab.press('Log out')
    const [response] = await Promise.all([tab.page.waitForNavigation(), tab.page.click('form button')])
    await tab.finishNavigation(response, 401)
    await tab.expectText('Logged out')
    await tab.go(root + '/console/login', 401)
  })
}

// changedPassword checks that a refreshing page asks for a login, and sends no further requests.
export function changedPassword(open, cluster) {
  return onEachRoute(open, cluster, async (tab, root) => {
    const setPassword = async password => {
      cluster.troupe(password, 'user', 'set-password', alice.username)
      await cluster.awaitMetadata()
    }
    await tab.page.clock.install()
    await logIn(tab, root, alice)
    try {
      await setPassword('changed')
      await until('the page asks for a login', async () => (await tab.text()).includes('Your login is no longer valid.'))
      if ((await tab.text()).includes('Node 1 ')) tab.reportFailure('the page blames the node')

      await tab.page.evaluate(() => { window.fetch = url => console.error(`the page requested ${url} after the rejection`) })
      await tab.page.clock.runFor(60_000)
    } finally {
      await setPassword(alice.password)
    }
  })
}
