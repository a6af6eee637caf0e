'use strict'
const { spawn } = require('node:child_process')
const { once } = require('node:events')
const readline = require('node:readline')

// start runs a three-node cluster and returns its broker addresses and controls.
exports.start = async () => {
  const troupe = spawn(process.env.TROUPE || 'troupe',
    ['dev', '--ports', 'auto', '--print', 'json', '--until-stdin-closes', '--topic', 'orders:6'],
    { stdio: ['pipe', 'pipe', 'inherit'] })
  const [line] = await once(readline.createInterface({ input: troupe.stdout }), 'line')
  const info = JSON.parse(line)
  return {
    brokers: info.brokers,
    // injectFault injects a fault, such as kill?node=2 (docs/guides/testing.md)
    injectFault: (action) => fetch(`${info.faults}/${action}`, { method: 'POST' }),
    stop: async () => {
      troupe.stdin.end() // the cluster stops when stdin closes, even if this process crashes
      await once(troupe, 'exit')
    },
  }
}
