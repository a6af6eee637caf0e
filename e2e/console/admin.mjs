// Scenarios for the administrative forms, the charts and the event timeline.
import { hostile } from './cluster.mjs'
import { until } from './tools.mjs'

const auditor = { username: 'auditor', password: 'read-only' }

// submit fills in the current form and submits it. The value true selects a checkbox.
export async function submit(tab, fields, status = 200) {
  for (const [name, value] of Object.entries(fields)) {
    const field = tab.page.locator(`[name="${name}"]`)
    if (value === true) await field.check()
    else if (await field.evaluate(e => e.tagName === 'SELECT')) await field.selectOption(value)
    else await field.fill(value)
  }
  await tab.press(await tab.page.innerText('form button'), status)
}

// adminForms submits every form as a read-only user, then as the administrator without and with
// confirmation.
export async function adminForms(open, cluster) {
  cluster.troupe(auditor.password, 'user', 'create', auditor.username)
  cluster.troupe('', 'acl', 'create', '--allow', 'auditor', '--operation', 'describe,describe_configs', '--topic', 'scratch', '--cluster')
  cluster.troupe('', 'topic', 'create', 'scratch', '--partitions', '1', '--set', 'max.message.bytes=54321')
  cluster.troupe('', 'produce', 'scratch', 'x')
  cluster.troupe('', 'consume', 'scratch', '--group', 'retired', '--num', '1')
  await cluster.awaitMetadata()
  const admin = await open(), restricted = await open({ httpCredentials: auditor })
  const password = text => ({ password: text, repeat: text })
  for (const { from, link, fields = {}, preview, confirm, present, absent, logins = {} } of [
    { from: 'topics/scratch', link: 'Edit settings', fields: { 'retention.ms': '7654321', 'max.message.bytes': '' }, preview: true, confirm: true,
      present: 'retention.ms 2.1 hours (7654321)', absent: '(54321)' },
    { from: 'topics/scratch', link: 'Add partitions', fields: { total: '4' }, confirm: true, present: 'partitions 4' },
    { from: 'group?name=retired', link: 'Delete', confirm: 'retired', present: 'billing', absent: 'retired' },
    { from: 'topics/scratch', link: 'Delete topic', confirm: 'scratch', present: 'orders', absent: 'scratch' },
    { from: 'access', link: 'New user', fields: { name: 'carol', ...password('first-secret') },
      present: 'carol SCRAM-SHA-512', logins: { 'first-secret': 302 } },
    { from: 'access?find=carol', link: 'Change password', fields: password('second-secret'), confirm: true,
      logins: { 'first-secret': 401, 'second-secret': 302 } },
    { from: 'access', link: 'New ACL', fields: { principal: 'carol', operation: 'describe_configs', resource: 'group', name: 'a&b', pattern: 'prefixed' },
      present: 'User:carol any allow describe_configs group a&b (prefix)' },
    { from: 'access?find=carol', link: 'Delete ACL', confirm: true },
    { from: 'access?find=carol', link: 'Delete user', confirm: 'carol', logins: { 'second-secret': 401 } },
    { from: 'quotas', link: 'New quota', fields: { user: 'carol', 'client-id': '<default>', consumer_byte_rate: '2048' },
      present: '2.0 KiB fetched' },
    { from: 'quotas?find=carol', link: 'Edit', fields: { consumer_byte_rate: '' }, confirm: true, present: 'alice', absent: 'carol' },
  ]) {
    await admin.go('/console/' + from)
    await admin.press(link)
    await admin.checkPage(admin.path.split('?')[0])
    const confirmed = confirm ? { ...fields, confirm } : fields
    await restricted.go(admin.path)
    if (preview) {
      for (const tab of [admin, restricted]) await submit(tab, fields)
      await admin.checkPage('preview')
    }
    await submit(restricted, confirmed, 403)
    await restricted.expectText('operation failed', 'AUTHORIZATION_FAILED')
    await restricted.expectAbsent('-secret')
    if (confirm) await submit(admin, fields, 400)
    await submit(admin, confirmed)
    await cluster.awaitMetadata() // The next form can reach any node.
    await admin.go(admin.path) // allows reloading until the change has reached all nodes
    if (present) await admin.expectText(present)
    if (absent) await until(`"${absent}" is removed`, async () => await admin.go(admin.path) && !(await admin.text()).includes(absent))
    for (const [text, status] of Object.entries(logins)) {
      const options = { redirect: 'manual', headers: { Authorization: 'Basic ' + btoa('carol:' + text) } }
      await until(`login returns ${status}`, async () => (await fetch(cluster.root + '/console/login', options)).status === status)
    }
  }
  await restricted.checkPage('denied')
  await admin.go('/console/access?find=carol')
  await admin.expectText('No ACLs match', 'No users match')

  // A name with control characters can be confirmed, but a group with members cannot be deleted.
  await admin.go('/console/group/delete?name=' + encodeURIComponent(hostile))
  await submit(admin, { confirm: await admin.page.innerText('h1 small') }, 400)
  await admin.expectText('NON_EMPTY_GROUP')
  await admin.checkPage()
}

// deleteRecords checks that a deletion requires confirmation and covers only the previewed records.
export async function deleteRecords(open, cluster) {
  cluster.troupe('', 'topic', 'create', 'drafts', '--partitions', '2')
  cluster.troupe('', 'produce', 'drafts', '--partition', '0', 'a', 'b', 'c')
  const tab = await open()
  await tab.go('/console/topics/drafts')
  await tab.press('Delete records')
  await tab.page.selectOption('[name=to]', 'newest')
  await tab.pressEnter('at')
  await tab.expectText('drafts-0 3 0 3 3', 'drafts-1 0 0 0 0')
  await tab.checkPage('delete-records')
  await tab.press('Delete 3 offsets', 400)
  cluster.troupe('', 'produce', 'drafts', '--partition', '0', 'after the preview')
  await tab.page.fill('[name=confirm]', 'drafts')
  await tab.pressEnter('confirm')
  await tab.press('Messages')
  await tab.expectText('1 message;', 'after the preview')
}

// events requires the changes of adminForms and the failure of deadNode.
export async function events(open) {
  const tab = await open()
  await tab.go('/console/events?find=scratch')
  await tab.expectText('topic.deleted User:admin deleted topic scratch.')
  if ((await tab.text()).includes('principal:')) tab.reportFailure('details are expanded by default')
  await tab.page.getByText('deleted topic scratch').click()
  await tab.expectText('topic: scratch', 'principal: User:admin')
  await tab.go('/console/events?problems=on')
  await tab.expectText('WARN node.lost Nodes 1 and 2 lost the connection to node 3.')
  await tab.checkPage('events')
  const restricted = await open({ httpCredentials: auditor })
  restricted.secrets = ['orders', 'payments', 'billing', 'retired']
  for (const query of ['', '?page=2', '?find=topic.']) await restricted.go('/console/events' + query)
  await restricted.expectText('deleted topic scratch')
}

export async function charts(open) {
  const tab = await open()
  await until('the charts show throughput, latency and lag', async () => await tab.go('/console/') &&
    /peak [1-9][^/]*B\/s.*peak [\d.]+ ms.*peak [1-9]\d* offsets/.test(await tab.text()))
  const axes = (await tab.page.locator('.ticks').allInnerTexts()).join()
  if (!/B\/s\s0,.* ms\s0,.*offsets?\s0$/s.test(axes)) tab.reportFailure(`unexpected axis labels: ${axes}`)
  await tab.expectAbsent('does not report its history')
  await tab.checkPage('charts')
}
