// What `task console:tools` has installed, what was asked for, and a way to wait.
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

// patience is how many ms anything may take: other tests may have the processors.
export const patience = 120_000

// browserPath is that of Chromium; of its headless shell, which is quicker, if there is one.
export function browserPath() {
  const all = ['chromium-headless-shell', 'chromium'].flatMap(name => process.env.PATH.split(delimiter).map(dir => join(dir, name)))
  const path = process.env.CHROMIUM ?? all.find(p => existsSync(p))
  if (!path) throw new Error('there is no Chromium: apt-get install chromium-headless-shell, or say where one is by CHROMIUM=')
  return path
}

// within asks again and again, for so many ms at most, and returns whether it came to be so.
export async function within(ms, is) {
  for (const end = Date.now() + ms; !await is(); await setTimeout(200)) {
    if (Date.now() > end) return false
  }
  return true
}

export async function until(what, is) {
  if (!await within(patience, is)) throw new Error(`waited in vain until ${what}`)
}
