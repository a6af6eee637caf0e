// Tests the console below the path prefix of a reverse proxy.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:https'
import { dirname, join } from 'node:path'
import { attack } from './cluster.mjs'
import { reportFailure } from './page-checks.mjs'

const prefix = '/tools/kafka'

// startProxy terminates TLS, strips the prefix from requests and rewrites no responses. A tab needs
// the option ignoreHTTPSErrors. Chromium resolves the host name itself, and the node does not know it.
export async function startProxy(cluster) {
  const pem = readFileSync(join(dirname(cluster.ready.secure.ca), 'node.pem'))
  const server = createServer({ key: pem, cert: pem }, (incoming, outgoing) => {
    if (!incoming.url.startsWith(prefix + '/')) {
      reportFailure(incoming.url, 'request is outside the prefix')
      return outgoing.writeHead(404).end()
    }

    const headers = { ...incoming.headers, 'x-forwarded-for': '192.0.2.1' }
    const forwarded = request(cluster.root + incoming.url.slice(prefix.length), { method: incoming.method, headers }, response => {
      response.pipe(outgoing.writeHead(response.statusCode, response.headers))
    })
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')

  return {
    root: `https://proxy.localhost:${server.address().port}${prefix}`,
    close() {
      server.close()
      server.closeAllConnections()
    },
  }
}

// behindProxy logs in, follows every section link and sends a record again.
export async function behindProxy(open, cluster) {
  const proxy = await startProxy(cluster)
  const tab = await open({ live: true, ignoreHTTPSErrors: true }), { page } = tab
  try {
    await tab.go(proxy.root + '/console/login')
    const probe = await page.waitForResponse(response => response.request().method() === 'HEAD')
    if (!probe.ok()) tab.reportFailure(`the script's probe returned ${probe.status()}`)

    for (const section of await page.locator('header nav a').allInnerTexts()) await tab.press(section)

    for (const link of ['Topics', 'scans', 'Messages', '0', 'Send again', 'Send copy']) await tab.press(link)
    await tab.expectText('Offset 1', attack, 'The full size is 10.0 MiB.')
  } finally {
    await page.close()
    proxy.close()
  }
}
