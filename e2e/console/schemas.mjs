// Scenario for the pages of the built-in schema registry.
import { alice, attack } from './cluster.mjs'

const receipt = (...fields) =>
  JSON.stringify({ type: 'record', name: 'Receipt', doc: attack, fields: [{ name: 'total', type: 'long' }, ...fields] })

export async function schemas(open, cluster) {
  const register = (subject, text) =>
    cluster.troupe(text, 'registry', 'schema', 'create', subject, '--schema', '-', '--type', 'avro')
  register('receipts-value', receipt())
  register('receipts-value', receipt({ name: 'currency', type: 'string', default: 'EUR' }))
  register('orders-key', '"string"')
  cluster.troupe('', 'topic', 'create', 'receipts', '--partitions', '1')
  for (const topic of ['receipts', 'orders']) {
    cluster.troupe('{"total": 9}', 'produce', topic, '--schema', 'receipts-value')
  }

  const tab = await open()
  await tab.go('/console/schemas')
  await tab.expectText('2 subjects', 'receipts-value AVRO 2')
  await tab.checkPage('schemas')
  await tab.press('receipts-value')
  await tab.expectText('Changes from version 1', '+ "name": "currency"')
  await tab.checkPage('subject')
  await tab.press('New version')
  for (const [text, ...results] of [
    ['{' + attack, 'cannot check the schema'], [receipt(), 'satisfies BACKWARD'],
    [receipt({ name: 'payer', type: 'string' }), 'violates BACKWARD', '+ "name": "payer"'],
  ]) {
    await tab.page.fill('[name=schema]', text)
    await tab.press('Check')
    await tab.expectText(...results)
  }
  await tab.press('Register', 409)
  await tab.expectText('operation failed', 'violates BACKWARD')
  await tab.checkPage('check-schema')
  register('counts-value', '"int"')
  await tab.go('/console/subject/check?name=counts-value')
  await tab.page.fill('[name=schema]', '"long"')
  await tab.press('Register')
  await tab.expectText('Version 2 AVRO', '+ "long"')
  await tab.go('/console/topics/receipts/0/0')
  await tab.expectText('"currency": "EUR"')
  await tab.go('/console/topics/receipts/new')
  await tab.page.fill('[name=value]', '{"sum": 12}')
  await tab.press('Produce', 400)
  await tab.expectText('encoded as Avro', 'does not match schema receipts-value')
  await tab.checkPage('produce-schema')
  await tab.page.fill('[name=value]', '{"total": 12}')
  await tab.press('Produce')
  await tab.go('/console/topics/receipts/messages?find=' + encodeURIComponent('"total": 12'))
  await tab.expectText('1 message;', 'Avro', '"currency": "EUR"')
  await tab.checkPage('search-schema')

  const limited = await open({ httpCredentials: alice })
  for (const [path, text] of [['schemas', 'orders-key'], ['topics/orders/messages', 'not authorized to read schema']]) {
    await limited.go('/console/' + path)
    await limited.expectText(text)
    await limited.expectAbsent('receipts', 'currency')
  }
  await limited.go('/console/topics/orders/messages?field=currency')
  await limited.expectText('0 messages', 'searched without decoding')
  for (const path of ['subject', 'subject/check']) await limited.go(`/console/${path}?name=receipts-value`, 403)
}
