// Dependencies installed by `task console:tools`, command-line arguments and polling helpers.
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, join, resolve } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { parseArgs } from 'node:util'

const require = createRequire(resolve('.task/console') + '/')
export const { chromium } = require('playwright-core')
export const kafkajs = require('kafkajs')
export const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8')

export const { values: { short }, positionals: only } = parseArgs({ options: { short: { type: 'boolean' } }, allowPositionals: true })

// timeoutMs limits every operation. It allows for CPU contention from other tests.
export const timeoutMs = 120_000

// browserPath returns the path of Chromium, preferring the faster headless shell.
export function browserPath() {
  const all = ['chromium-headless-shell', 'chromium'].flatMap(name => process.env.PATH.split(delimiter).map(dir => join(dir, name)))
  const path = process.env.CHROMIUM ?? all.find(p => existsSync(p))
  if (!path) throw new Error('Chromium not found: run apt-get install chromium-headless-shell, or set CHROMIUM to its path')
  return path
}

// pollFor polls condition for up to ms milliseconds and reports whether it became true.
export async function pollFor(ms, condition) {
  for (const end = Date.now() + ms; !await condition(); await setTimeout(200)) {
    if (Date.now() > end) return false
  }
  return true
}

export async function until(what, condition) {
  if (!await pollFor(timeoutMs, condition)) throw new Error(`timed out waiting until ${what}`)
}
