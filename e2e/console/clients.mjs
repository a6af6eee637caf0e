// Checks the figures of the Clients page under a quota and after the restart of a node.
import { start } from './cluster.mjs'
import { until } from './tools.mjs'

// figures loads the page and returns the cells of the client Flood by column name. The search
// differs from the client ID in case.
async function figures(tab) {
  await tab.go('/console/clients?find=fLOOD')
  const names = await tab.page.locator('thead th').allInnerTexts()
  const cells = await tab.page.locator('tbody tr:first-child > *').allInnerTexts()
  return Object.fromEntries(names.map((name, i) => [name.trim().toLowerCase(), cells[i]?.replace(/\s/g, '')]))
}

// expectThrottledRate sends 977 KiB under a quota of 20 KiB/s. After the burst allowance of 10
// seconds, the throttle lasts 39 seconds, which gives an average of 25 KiB/s.
async function expectThrottledRate(tab, cluster) {
  const producer = await cluster.producer('Flood')
  await producer.send({ topic: 'floods', messages: [{ value: Buffer.alloc(1_000_000) }] })
  await until('the client is shown as throttled', async () => Number((await figures(tab))['throttled ms/s']) > 0)

  const row = await figures(tab)
  const isAverage = /^2[0-5](\.\d)?KiB\/s$/.test(row.in), throttle = Number(row['throttled ms/s'])
  if (!isAverage || throttle < 750 || throttle > 1010) tab.reportFailure(`wrong figures: ${JSON.stringify(row)}`)
  await tab.checkPage('clients-throttled')
}

// expectPartialTotals checks that the page reports a missing node, and then its restart.
async function expectPartialTotals(tab, cluster) {
  await cluster.kill(3)
  await tab.go('/console/clients')
  await tab.expectText('the traffic is incomplete', 'no report from node 3')

  const restartedAt = Date.now()
  await cluster.restart(3)
  await until('the node reports again', async () => await tab.go('/console/clients') && !(await tab.text()).includes('incomplete'))
  await tab.expectText('Each node’s clients and totals from before its start are unknown')
  const since = Date.parse(await tab.page.getAttribute('#totals-known time', 'datetime'))
  if (!(since >= restartedAt - 1000)) tab.reportFailure('the note does not give the time of the restart')
}

// clientTraffic uses its own cluster, because it restarts a node.
export async function clientTraffic(open) {
  const cluster = await start()
  try {
    cluster.troupe('', 'topic', 'create', 'floods', '--partitions', '1')
    cluster.troupe('', 'quota', 'alter', '--client-id', 'Flood', '--set', 'producer_byte_rate=20480')
    await cluster.awaitMetadata()

    const tab = await open({ baseURL: cluster.root, httpCredentials: cluster.admin })
    await expectThrottledRate(tab, cluster)
    await expectPartialTotals(tab, cluster)
    await tab.page.close() // it would probe the stopped cluster
  } finally {
    await cluster.stop()
  }
}
