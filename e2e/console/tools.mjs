// What `task console:tools` has installed, and a way to wait.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'

const require = createRequire(resolve('.task/console') + '/')
export const { chromium } = require('playwright-core')
export const kafkajs = require('kafkajs')
export const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8')

// until asks again and again, for a minute at most.
export async function until(what, is) {
  for (const end = Date.now() + 60_000; !await is(); await setTimeout(200)) {
    if (Date.now() > end) throw new Error(`waited in vain until ${what}`)
  }
}
