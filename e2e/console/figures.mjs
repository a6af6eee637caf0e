// Compares the console's previews and figures with what happens to the records.
import { submit } from './admin.mjs'
import { start } from './cluster.mjs'
import { until } from './tools.mjs'

const hoursAgo = n => JSON.stringify({ key: 'k', value: 'v', timestamp: new Date(Date.now() - n * 3_600_000) })

function countRecords(cluster, topic) { return cluster.troupe('', 'consume', topic, '--exit', '-f', '.').length }

async function confirmPreview(tab, status) {
  await tab.page.check('[name=confirm]')
  await tab.press('Confirm', status)
}

function awaitRecords(cluster, topic, count) {
  return until(`${topic} has ${count} records`, () => countRecords(cluster, topic) === count)
}

// retentionBySize checks that a preview counts the records that exceed retention.bytes.
async function retentionBySize(tab, cluster) {
  cluster.troupe('', 'topic', 'create', 'bulky', '--partitions', '1')
  // Retention deletes whole segments of at least 64 KiB, so it retains fewer than 400 of these records.
  for (let i = 0; i < 10; i++) cluster.troupe(`${'x'.repeat(700)}\n`.repeat(100), 'produce', 'bulky', '--compression', 'none')

  await tab.go('/console/topics/bulky/settings')
  await submit(tab, { 'retention.bytes': '100KiB' })
  const announced = Number(/currently (\d+) of 1000 offsets/.exec(await tab.text())?.[1])
  if (!(announced >= 600)) throw new Error(`the preview announces ${announced} of 1000 records`)
  await confirmPreview(tab)
  await awaitRecords(cluster, 'bulky', 1000 - announced)
}

// retentionOfMixedBatch checks that a preview spares a batch that has only partly expired.
async function retentionOfMixedBatch(tab, cluster) {
  cluster.troupe('', 'topic', 'create', 'mixed', '--partitions', '1')
  const producer = await cluster.producer('historian')
  for (const ages of [[120], Array.from({ length: 100 }, (_, i) => 99 - i)]) {
    await producer.send({ topic: 'mixed', messages: ages.map(n => ({ value: 'v', timestamp: Date.now() - n * 3_600_000 })) })
  }
  await producer.disconnect()

  await tab.go('/console/topics/mixed/settings')
  await submit(tab, { 'retention.ms': '2d' })
  await tab.expectText('currently 1 of 101 offsets')
  await confirmPreview(tab)
  await awaitRecords(cluster, 'mixed', 100)
}

// concurrentPolicyChange checks that a confirmation deletes nothing that its preview did not show.
async function concurrentPolicyChange(tab, cluster) {
  cluster.troupe('', 'topic', 'create', 'keyed', '--partitions', '1', '--set', 'cleanup.policy=compact', '--set', 'min.compaction.lag.ms=30d')
  cluster.troupe([3, 2, 1].map(hoursAgo).join('\n'), 'produce', 'keyed', '--format', 'json')

  await tab.go('/console/topics/keyed/settings')
  await submit(tab, { 'retention.ms': '10m' })
  cluster.troupe('', 'topic', 'alter', 'keyed', '--set', 'cleanup.policy=delete', '--yes')
  await confirmPreview(tab, 409)
  await tab.expectText('retention.ms=600000: currently 3 of 3 offsets')
  if (countRecords(cluster, 'keyed') !== 3) tab.reportFailure('an outdated confirmation deleted records')

  await confirmPreview(tab)
  await awaitRecords(cluster, 'keyed', 0)
}

// deletedOffsets checks that the lag of stalled groups turns into deleted offsets, and that both omit
// the partitions without a commit.
async function deletedOffsets(tab, cluster) {
  cluster.troupe('', 'topic', 'create', 'expiring', '--partitions', '3')
  for (const partition of '012') cluster.troupe('v\n'.repeat(1000), 'produce', 'expiring', '--partition', partition)
  cluster.troupe('', 'config', 'alter', 'group', 'workers', '--set', 'share.auto.offset.reset=earliest')
  await cluster.awaitMetadata()
  cluster.troupe('', 'consume', 'expiring', '--share-group', 'workers', '--num', '100')

  const consumer = cluster.client('stalled').consumer({ groupId: 'stalled', sessionTimeout: 1_800_000, heartbeatInterval: 60_000 })
  try {
    await consumer.connect()
    await consumer.subscribe({ topic: 'expiring' })
    await consumer.run({ autoCommit: false, eachMessage: async () => {} })
    consumer.pause([{ topic: 'expiring' }])
    await consumer.commitOffsets([{ topic: 'expiring', partition: 0, offset: '100' }])

    await tab.go('/console/group?name=stalled')
    await tab.expectText('offset lag 900 ')
    await tab.expectText('+ 2000 without a commit')

    cluster.troupe('', 'topic', 'alter', 'expiring', '--set', 'retention.ms=1', '--yes')
    await tab.expectText('deleted before commit 900 ')
    await tab.expectText('the first records of expiring-1, expiring-2 have been deleted')
    await tab.go('/console/group?name=workers')
    await tab.expectText('were deleted before the group committed them')
  } finally {
    await consumer.disconnect()
  }
}

// ages returns a column of a page's first table in seconds, with NaN for an unknown age.
async function ages(tab, path, heading) {
  await tab.go(path)
  const cells = await tab.page.locator('table').first().evaluate((table, wanted) => {
    const column = [...table.rows[0].cells].findIndex(cell => cell.textContent.trim() === wanted)
    return [...table.tBodies[0].rows].map(row => row.cells[column].textContent)
  }, heading)

  const seconds = { ms: 0.001, s: 1, min: 60, h: 3600, days: 86_400 }
  return cells.map(text => [...text.matchAll(/([\d.]+)\s(ms|s|min|h|days)/g)]
    .reduce((sum, [, n, unit]) => (sum || 0) + n * seconds[unit], NaN))
}

// useSurvivesRestart checks that a topic's last use and a group's time lag depend neither on record
// timestamps, nor on the console's reads, nor on a node's restart.
async function useSurvivesRestart(tab, cluster) {
  const begun = Date.now(), topics = '/console/topics?find=aged', group = '/console/group?name=idle'
  cluster.troupe('', 'topic', 'create', 'aged', '--partitions', '3')
  cluster.troupe('', 'topic', 'alter', 'aged', '--set', 'retention.ms=-1', '--yes')
  cluster.troupe('', 'group', 'reset', 'idle', '--to', 'start', '--topic', 'aged', '--yes')
  for (const partition of '012') cluster.troupe(hoursAgo(50_000), 'produce', 'aged', '--format', 'json', '--partition', partition)
  const produced = Date.now()

  await tab.go('/console/topics/aged/messages')
  await tab.expectText('3 messages')
  await tab.go('/console/topics/aged/delete')
  await tab.expectText('idle (3 offsets)')
  await tab.expectAbsent('troupe-console')

  await until('the records are 20 s old', async () => Math.min(...await ages(tab, group, 'time lag')) >= 20)
  await cluster.kill(3)
  await cluster.restart(3)
  await until('node 3 leads its partition again', async () => {
    await tab.go('/console/topics/aged')
    return await tab.page.getByRole('cell', { name: 'node 3', exact: true }).count() > 0
  })

  for (const path of ['/console/topics/aged', '/console/topics/aged/delete']) {
    await tab.go(path)
    await tab.expectText('writers and readers from before the restart of a node')
  }

  // A time lag is accurate to a third of the age. It must not count from the restart.
  const minAge = (Date.now() - produced) / 1000, lags = await ages(tab, group, 'time lag')
  if (lags.length !== 3 || !lags.every(lag => lag >= minAge * 2 / 3)) tab.reportFailure(`time lags of ${lags} s after ${minAge} s`)

  const [lastWrite] = await ages(tab, topics, 'last write'), [lastRead] = await ages(tab, topics, 'last read')
  if (!(lastWrite <= (Date.now() - begun) / 1000 + 120)) tab.reportFailure(`the last write is ${lastWrite} s old`)
  if (!Number.isNaN(lastRead)) tab.reportFailure(`an unread topic was read ${lastRead} s ago`)
}

// longNames checks that a long name hides no column of the topic list.
async function longNames(tab, cluster) {
  for (const name of ['wide', 'wide-payments-prod-KSTREAM-AGGREGATE-STATE-STORE-0000000012-repartition', 'wide'.padEnd(249, 'x')]) {
    cluster.troupe('', 'topic', 'create', name, '--partitions', '1', '--set', 'retention.ms=1d', '--set', 'segment.ms=1h')
  }
  await cluster.awaitMetadata()

  await tab.go('/console/topics?find=wide')
  const [overflow, height] = await tab.page.locator('.wide').evaluate(list =>
    [list.scrollWidth - list.clientWidth, list.querySelector('tbody tr').offsetHeight])
  if (overflow > 0 || height > 60) tab.reportFailure(`the list overflows by ${overflow} pixels, and a row is ${height} pixels tall`)
}

// figures has its own cluster, which applies retention promptly and whose nodes can restart.
export async function figures(open) {
  const cluster = await start(3, '--set', 'log.retention.check.interval.ms=200')
  try {
    const tab = await open({ baseURL: cluster.root, httpCredentials: cluster.admin })
    for (const check of [longNames, retentionBySize, retentionOfMixedBatch, concurrentPolicyChange, deletedOffsets, useSurvivesRestart]) {
      await check(tab, cluster)
    }
  } finally {
    await cluster.stop()
  }
}
