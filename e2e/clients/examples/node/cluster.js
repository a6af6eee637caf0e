'use strict'
const { spawn } = require('node:child_process')
const { once } = require('node:events')
const readline = require('node:readline')

// start begins a cluster of three brokers and tells where they are.
exports.start = async () => {
  const troupe = spawn(process.env.TROUPE || 'troupe',
    ['dev', '--ports', 'auto', '--print', 'json', '--until-stdin-closes', '--topic', 'orders:6'],
    { stdio: ['pipe', 'pipe', 'inherit'] })
  const [line] = await once(readline.createInterface({ input: troupe.stdout }), 'line')
  const told = JSON.parse(line)
  return {
    brokers: told.brokers,
    // suffer has the nodes suffer something, such as kill?node=2 (docs/guides/testing.md)
    suffer: (what) => fetch(`${told.faults}/${what}`, { method: 'POST' }),
    stop: async () => {
      troupe.stdin.end() // its end; it would also end if this process died
      await once(troupe, 'exit')
    },
  }
}
