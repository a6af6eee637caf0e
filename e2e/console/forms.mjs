// Scenarios in which a form must apply exactly what it shows, once. They run without JavaScript,
// which no guarantee may depend on.
import { submit } from './admin.mjs'
import { until } from './tools.mjs'

const withoutScripts = { javaScriptEnabled: false }

// doubleClick clicks a button again after the node has applied the first click, but before the
// browser has received the response. The browser then abandons the first request.
async function doubleClick(tab, name) {
  const { page } = tab, button = page.getByRole('button', { name, exact: true })
  await button.scrollIntoViewIfNeeded()
  const { x, y } = await button.boundingBox(), click = () => page.mouse.click(x + 5, y + 5)

  const cdp = await page.context().newCDPSession(page)
  let applied = false
  cdp.on('Fetch.requestPaused', ({ requestId }) => {
    if (applied) cdp.send('Fetch.continueRequest', { requestId }).catch(() => {}) // navigation cancels requests
    applied = true
  })
  await cdp.send('Fetch.enable', { patterns: [{ resourceType: 'Document', requestStage: 'Response' }] })

  const form = page.url()
  await click()
  await until('the node has applied the first click', () => applied)
  await click()

  // waitForURL would fail when the second click aborts the first navigation.
  await until('the result page is shown', () => page.url() !== form)
  await page.waitForLoadState()
  await cdp.detach()
}

// expectRecords compares the values of a topic with the wanted values, in any order.
function expectRecords(tab, cluster, topic, ...wanted) {
  const got = String(cluster.troupe('', 'consume', topic, '--exit', '-f', '%v ')).trim().split(' ').sort().join()
  if (got !== wanted.sort().join()) tab.reportFailure(`${topic} contains ${got}, not ${wanted}`)
}

export async function repeatedClicks(open, cluster) {
  cluster.troupe('', 'topic', 'create', 'clicks', '--partitions', '1')
  await cluster.awaitMetadata()
  const tab = await open(withoutScripts)

  await tab.go('/console/topics/clicks/new')
  await tab.page.fill('[name=value]', 'a')
  await doubleClick(tab, 'Produce')
  await tab.press('Send again')
  await doubleClick(tab, 'Send copy')
  expectRecords(tab, cluster, 'clicks', 'a', 'a')

  await tab.go('/console/topics/clicks/delete')
  cluster.troupe('', 'topic', 'delete', 'clicks', '--yes')
  cluster.troupe('', 'topic', 'create', 'clicks', '--partitions', '1')
  await cluster.awaitMetadata()
  await submit(tab, { confirm: 'clicks' }, 409)
  await tab.expectText('deleted or recreated')

  cluster.troupe('', 'topic', 'add-partitions', 'clicks', '--to', '12')
  await cluster.awaitMetadata()
  await tab.go('/console/topics/clicks/new')
  await submit(tab, { partition: '9', value: 'b' })
  if (tab.path !== '/console/topics/clicks/9/0') tab.reportFailure('the record is not in the new partition')
}

export async function editedPreviews(open, cluster) {
  cluster.troupe('', 'topic', 'create', 'plans', '--partitions', '2')
  cluster.troupe('', 'produce', 'plans', '--partition', '0', 'a', 'b', 'c')
  cluster.troupe('', 'produce', 'plans', '--partition', '1', 'd')
  cluster.troupe('', 'consume', 'plans', '--group', 'planner', '--num', '4')
  const tab = await open(withoutScripts), { page } = tab

  await tab.go('/console/group/reset?name=planner')
  await submit(tab, { at: '7d' })
  await tab.expectText('the selected position does not use "7d"')
  await submit(tab, { to: 'newest', at: '' })
  await page.selectOption('[name=to]', 'time')
  await page.fill('[name=at]', '7d')
  await tab.press('Reset 2 partitions', 409)
  await tab.expectText('differ from the preview', 'plans-0 3 0')
  await tab.press('Reset 2 partitions')
  await tab.expectText('plans-0 0 3 3')

  await tab.go('/console/topics/plans/delete-records?to=newest')
  await page.selectOption('[name=partition]', '1')
  for (const [button, status] of [['Delete 4 offsets', 409], ['Delete 1 offset', 200]]) {
    await page.fill('[name=confirm]', 'plans')
    await tab.press(button, status)
  }
  expectRecords(tab, cluster, 'plans', 'a', 'b', 'c')

  await tab.go('/console/topics/plans/settings')
  await submit(tab, { 'retention.ms': '30' })
  await tab.expectText('to 30 ms', 'currently 3 of 3 offsets')
  await settingsPreviews(tab, cluster)

  await tab.go('/console/access/new-acl')
  await submit(tab, { principal: 'user:bob', name: 'plans' }, 400)
  await tab.expectText('write "User:bob"')
}

// settingsPreviews checks that a preview counts like retention, and is bound to the topic's settings.
async function settingsPreviews(tab, cluster) {
  const hoursAgo = n => JSON.stringify({ key: 'k', value: 'v', timestamp: new Date(Date.now() - n * 3_600_000) })
  cluster.troupe('', 'topic', 'create', 'aging', '--partitions', '1', '--set', 'cleanup.policy=compact',
    '--set', 'min.compaction.lag.ms=30d')
  cluster.troupe([100, 1, 1].map(hoursAgo).join('\n'), 'produce', 'aging', '--format', 'json')
  cluster.troupe('', 'topic', 'create', 'bulky', '--partitions', '1')
  for (let i = 0; i < 3; i++) cluster.troupe('x'.repeat(70_000), 'produce', 'bulky', '--compression', 'none')
  await cluster.awaitMetadata()

  await tab.go('/console/topics/aging/settings')
  await submit(tab, { 'retention.ms': '-5' }, 400)
  if (await tab.page.locator('[name=previewed]').count()) tab.reportFailure('an invalid value has a preview')

  await submit(tab, { 'retention.ms': '10m' })
  await tab.expectText('latest of each key: currently up to 3 of 3 offsets')
  cluster.troupe('', 'topic', 'alter', 'aging', '--set', 'cleanup.policy=delete', '--yes')
  await tab.page.check('[name=confirm]')
  await tab.press('Confirm', 409)
  await tab.expectText('retention.ms=600000: currently 3 of 3 offsets')

  await tab.go('/console/topics/bulky/settings')
  await submit(tab, { 'retention.bytes': '100KiB' })
  await tab.expectText('retention.bytes=102400: currently 1 of 3 offsets')
}

// addDeadLetters creates a topic with the values, which a share group has sent to dlq.TOPIC.
async function addDeadLetters(cluster, topic, group, values) {
  cluster.troupe('', 'topic', 'create', topic, '--partitions', '1')
  cluster.troupe('', 'topic', 'create', `dlq.${topic}`, '--partitions', '1', '--set', 'errors.deadletterqueue.group.enable=true')
  cluster.troupe('', 'config', 'alter', 'group', group, '--set', `errors.deadletterqueue.topic.name=dlq.${topic}`, '--set', 'share.auto.offset.reset=earliest')
  cluster.troupe('', 'produce', topic, ...values)
  await cluster.awaitMetadata()
  cluster.troupe('', 'consume', topic, '--share-group', group, '--num', '1')
  for (const [offset, value] of values.entries()) {
    const headers = Object.entries({ group, topic, partition: 0, offset })
    cluster.troupe('', 'produce', `dlq.${topic}`, ...headers.flatMap(([name, text]) => ['--header', `__dlq.errors.${name}=${text}`]), value)
  }
}

export async function partialRedrive(open, cluster) {
  const values = ['a', 'b', 'c', 'd']
  await addDeadLetters(cluster, 'chores', 'helpers', values)
  const tab = await open(withoutScripts)

  await tab.go('/console/topics/dlq.chores/0/3/redrive')
  await tab.press('Redrive to chores')
  await tab.go('/console/group/letters?name=helpers')
  await tab.page.uncheck('[aria-label="redrive chores-0 at 0"]')
  await doubleClick(tab, 'Redrive selected')
  await tab.go('/console/group/letters?name=helpers')
  await tab.press('Redrive selected')
  await tab.expectText('1 record redriven', 'No records are pending')
  expectRecords(tab, cluster, 'chores', ...values, ...values)
}

// repeatedRedrive submits a list that includes redriven records from two tabs, and after going back.
export async function repeatedRedrive(open, cluster) {
  const values = ['a', 'b', 'c'], list = '/console/group/letters?name=runners&old=1'
  await addDeadLetters(cluster, 'errands', 'runners', values)
  const first = await open(withoutScripts), second = await open(withoutScripts)

  await first.go(list)
  await second.go(list)
  await first.page.uncheck('[aria-label="redrive errands-0 at 2"]')
  await first.press('Redrive selected')
  await first.go('/console/group?name=redrive.runners')
  await first.expectText('holds the progress of redrives')
  await first.expectAbsent('troupe group delete')
  await first.press('Delete')
  await first.expectText('the next redrive repeats')

  await second.press('Redrive selected')
  await second.expectText('1 record redriven; 2 selected records already redriven')
  await second.page.goBack()
  if (await second.page.locator('[name=again]:checked').count()) second.reportFailure('a redriven row is selected')
  expectRecords(second, cluster, 'errands', ...values, ...values)

  await first.go(list)
  await first.page.check('[aria-label="redrive errands-0 at 1"]')
  await first.press('Redrive selected')
  expectRecords(first, cluster, 'errands', ...values, ...values, 'b')

  await first.press('Count or redrive all records')
  await first.expectText('was interrupted')
  if (await first.page.isChecked('[name=old]')) first.reportFailure('the filter of the list selects a repetition')
}

// completePlans uses a group that has committed only one of three partitions.
export async function completePlans(open, cluster) {
  cluster.troupe('', 'topic', 'create', 'sparse', '--partitions', '3')
  cluster.troupe('', 'produce', 'sparse', '--partition', '0', 'a', 'b')
  cluster.troupe('', 'group', 'reset', 'partial', '--to', '1', '--topic', 'sparse:0', '--yes')
  cluster.troupe('', 'group', 'reset', 'finished', '--to', 'end', '--topic', 'sparse', '--yes')
  await cluster.awaitMetadata()
  const tab = await open(withoutScripts)

  await tab.go('/console/topics/sparse/delete-records?to=newest')
  await tab.expectText('partial (')
  await tab.expectAbsent('finished')

  await tab.go('/console/topics/sparse/settings')
  await submit(tab, { 'retention.ms': '30' })
  await tab.expectText('currently 2 of 2 offsets', 'partial (')
  await tab.expectAbsent('finished')

  await tab.go('/console/group/reset?name=partial')
  await submit(tab, { to: 'offset', at: '1799556867' })
  await tab.expectText('exceeds the log end offset 2', 'for a time, select timestamp')
  await tab.expectAbsent('Reset 3 partitions')

  await submit(tab, { to: 'time', at: '1h' })
  await tab.press('Reset 3 partitions')
  await tab.expectText('You have reset the offsets of 3 partitions', 'sparse-0 0 2 2', 'sparse-2 0 0 0')
}
