'use strict'
// Optional enhancements: auto-refresh, the warning about outdated pages, the "/" search shortcut,
// searches that continue by themselves and the dashboards' cursor. Pages work without this script.

const visible = () => document.visibilityState === 'visible'

// isUserInteracting reports whether a refresh would discard a text selection or form input.
function isUserInteracting() {
	const at = document.activeElement
	return !getSelection().isCollapsed || at && at.matches('input, select, textarea, button')
}

// similarElementFinder returns a function that finds the focusable elements with the same tag as
// element and the same link target or enclosing ID.
function similarElementFinder(element) {
	const name = e => e.tagName + (e.getAttribute('href') ?? e.closest('[id]')?.id)
	const wanted = name(element)
	return () => [...document.querySelectorAll('a, summary, [tabindex]')].filter(e => name(e) === wanted)
}

// saveViewState returns a function that restores the current focus and table scroll positions.
function saveViewState() {
	const tables = () => [...document.querySelectorAll('.wide')]
	const left = tables().map(t => t.scrollLeft)
	const same = similarElementFinder(document.activeElement)
	const nth = same().indexOf(document.activeElement)
	return () => {
		tables().forEach((t, i) => { t.scrollLeft = left[i] ?? 0 })
		same()[nth]?.focus({ preventScroll: true })
	}
}

const refreshMs = 1000 * Number(document.body.dataset.live ?? 0) // 0 if the page does not refresh
const refreshTimeoutMs = 20_000 // exceeds the node's page timeout
const probeIntervalMs = 5000, probeTimeoutMs = 10_000

let updatedAt = Date.now(), reachable = true, refreshFailed = false, loggedOut = false

// oneAtATime returns a function that calls task, unless a call is in progress or the tab is hidden.
// It also stops after a rejected login, because every repetition would count as a failed attempt.
function oneAtATime(task) {
	let running = false
	return async () => {
		if (running || loggedOut || !visible()) return
		running = true
		await task()
		running = false
		showFreshness()
	}
}

// probe detects a failed node on every page, however rarely it refreshes. The icon needs no valid
// password, but HTTPS and proxies require credentials, which a browser discards after a rejection.
const probe = oneAtATime(async () => {
	const icon = document.querySelector('link[rel=icon]').href
	const options = { method: 'HEAD', cache: 'no-store', signal: AbortSignal.timeout(probeTimeoutMs) }
	const response = await fetch(icon, options).catch(() => undefined)
	reachable = Boolean(response?.ok)
	loggedOut ||= [401, 403].includes(response?.status)
})

const refresh = oneAtATime(async () => {
	if (isUserInteracting()) return
	try {
		const options = { headers: { Accept: 'text/html' }, signal: AbortSignal.timeout(refreshTimeoutMs) }
		const response = await fetch(location.href, options), html = await response.text()
		refreshFailed = !response.ok
		loggedOut ||= response.status === 401
		if (response.ok && !isUserInteracting()) replaceContent(new DOMParser().parseFromString(html, 'text/html'))
	} catch {
		refreshFailed = true
	}
})

// replaceContent displays a newer version of the page and preserves expanded sections.
function replaceContent(fresh) {
	for (const open of document.querySelectorAll('details[open][id]')) {
		const same = fresh.getElementById(open.id)
		if (same) same.open = true
	}
	const restoreViewState = saveViewState()
	for (const part of ['#outdated', 'main', 'footer']) document.querySelector(part).replaceWith(fresh.querySelector(part))
	restoreViewState()
	updatedAt = Date.now()
}

// outdatedCause returns why the page may not show the current state, or undefined if it does.
// A failed or overdue refresh counts even while the node responds to the probe.
function outdatedCause() {
	if (loggedOut) return 'login'
	if (!reachable) return 'unreachable'
	if (refreshFailed) return 'failed'
	const overdue = refreshMs > 0 && Date.now() - updatedAt > refreshMs + refreshTimeoutMs
	if (overdue) return isUserInteracting() ? 'paused' : 'overdue'
}

// showFreshness dims an outdated page, explains the cause and withdraws its verdict on health.
function showFreshness() {
	const cause = outdatedCause(), notice = document.getElementById('outdated')
	const seconds = Math.round((Date.now() - updatedAt) / 1000)
	notice.hidden = !cause
	notice.querySelector('.age').textContent = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`
	for (const text of notice.querySelectorAll('[data-cause]')) text.hidden = text.dataset.cause !== cause

	document.body.classList.toggle('outdated', Boolean(cause))
	for (const sign of document.querySelectorAll('.live')) sign.hidden = Boolean(cause) || !refreshMs
	for (const state of document.querySelectorAll('h1 .state')) {
		state.dataset.reported ??= state.textContent
		const text = cause ? 'Unknown' : state.dataset.reported
		if (state.textContent !== text) state.textContent = text // an assignment would clear a selection
	}
}

showFreshness()
setInterval(probe, probeIntervalMs)
if (refreshMs) setInterval(refresh, refreshMs)

// A hidden tab is not updated, so its content can have any age when it reappears.
document.addEventListener('visibilitychange', () => {
	showFreshness()
	probe()
	if (refreshMs) refresh()
})

document.addEventListener('keydown', e => {
	const search = document.querySelector('input[type=search]')
	if (e.key === '/' && search && !e.target.matches('input, textarea, select')) {
		e.preventDefault()
		search.focus()
	}
})

// A search pauses after this many further matches, so that the page does not grow without bound.
const matchesPerRun = 1000
// stalledSearchDelayMs spaces out the pages of a search that does not advance, as under a quota.
const stalledSearchDelayMs = 1000

const nextPageLink = (page = document) => page.querySelector('main a[rel=next]')

// addMatches inserts the rows of a later page by their timestamps, and returns their number.
function addMatches(fresh) {
	const table = document.querySelector('.messages'), rows = fresh.querySelectorAll('.messages > tbody > tr:not(#no-rows)')
	const time = row => row.cells[0].textContent
	const precedes = (a, b) => 'newestFirst' in table.dataset ? time(a) > time(b) : time(a) < time(b)

	if (rows.length > 0) document.getElementById('no-rows')?.remove()
	else document.getElementById('no-rows')?.replaceWith(fresh.getElementById('no-rows'))

	const body = table.tBodies[0]
	for (const row of rows) {
		let previous = body.lastElementChild
		while (previous && precedes(row, previous)) previous = previous.previousElementSibling
		body.insertBefore(row, previous ? previous.nextSibling : body.firstChild)
	}
	return rows.length
}

// showSearchStatus adopts the totals, the warnings and the next link of a later page.
function showSearchStatus(fresh) {
	fresh.getElementById('on-page')?.remove() // all matches are on this page
	const cause = fresh.getElementById('skip-cause') // only the page that skipped a record knows why
	if (cause?.textContent === '') cause.textContent = document.getElementById('skip-cause')?.textContent ?? ''
	document.getElementById('scan').replaceChildren(...fresh.getElementById('scan').childNodes)

	for (const warning of document.querySelectorAll('main > .note')) warning.remove()
	document.querySelector('main').prepend(...fresh.querySelectorAll('main > .note'))

	const next = nextPageLink(fresh)
	if (next) nextPageLink().replaceWith(next)
	else nextPageLink().parentNode.remove()
}

// fetchSearchPage returns the page at url, or throws the error that the node displays.
async function fetchSearchPage(url, signal) {
	const response = await fetch(url, { headers: { Accept: 'text/html' }, signal })
	const page = new DOMParser().parseFromString(await response.text(), 'text/html')
	if (!response.ok) throw new Error(page.querySelector('main [role=alert]')?.textContent ?? `status ${response.status}`)

	// Without its last link, a truncated page would end the search.
	if (!page.querySelector('footer')) throw new Error('the response was incomplete')
	return page
}

// followSearch collects pages until the search ends, only unavailable partitions remain, or it has
// found matchesPerRun matches.
async function followSearch(signal) {
	const position = () => new URL(nextPageLink().href).searchParams.get('on')
	for (let found = 0; found < matchesPerRun;) {
		Object.assign(document.getElementById('verdict'), { className: 'tag', textContent: 'searching' })
		const before = position(), fresh = await fetchSearchPage(nextPageLink().href, signal)
		found += addMatches(fresh)
		showSearchStatus(fresh)

		if (!nextPageLink() || 'retry' in nextPageLink().dataset) return
		if (position() === before) await new Promise(resolve => setTimeout(resolve, stalledSearchDelayMs))
	}
}

// enhanceSearch continues a search of messages on the same page, with a button to stop and resume.
function enhanceSearch(toggle) {
	const pager = nextPageLink().parentNode
	let running // the AbortController of the current run

	function showControls() {
		toggle.textContent = running ? 'Stop' : 'Continue'
		toggle.hidden = pager.hidden = !nextPageLink()
		pager.hidden ||= Boolean(running)
	}

	async function run() {
		running = new AbortController()
		document.getElementById('search-error')?.remove()
		showControls()
		try {
			await followSearch(running.signal)
		} catch (error) {
			const note = { id: 'search-error', className: 'note', textContent: `The search was interrupted: ${error.message}` }
			if (!running.signal.aborted) document.getElementById('scan').append(Object.assign(document.createElement('p'), note))
		}

		running = undefined
		showControls()
		if (nextPageLink()) Object.assign(document.getElementById('verdict'), { className: 'tag warn', textContent: 'incomplete' })
	}

	toggle.addEventListener('click', () => running ? running.abort() : run())
	pager.addEventListener('click', e => {
		if (!e.target.closest('a')) return
		e.preventDefault()
		run()
	})
	if ('retry' in nextPageLink().dataset) showControls()
	else run()
}

const searchToggle = document.getElementById('search-toggle')
if (searchToggle && nextPageLink()) enhanceSearch(searchToggle)

// showValuesAt displays the values of a dashboard panel at a position between 0 and 1 on the time
// axis. If position is undefined, it restores the latest values.
function showValuesAt(panel, position) {
	const { dataset, viewBox } = panel.querySelector('[data-step]')
	const cells = [...panel.querySelectorAll('[data-values]')]
	const steps = cells[0].dataset.values.split('|').length - 1
	const step = Math.round(steps * (position ?? 1))
	for (const cell of cells) cell.textContent = cell.dataset.values.split('|')[step] || '–'
	const pointing = panel.classList.toggle('pointing', position !== undefined)
	const time = new Date(Number(dataset.start) + step * dataset.step).toISOString().slice(0, 19).replace('T', ' ')
	const { width, height } = viewBox.baseVal
	panel.querySelector('.at').textContent = pointing ? `${time} UTC` : ''
	panel.querySelector('.cursor').setAttribute('d', pointing ? `M${width * step / steps} 0V${height}` : '')
}

// trackPointer reads a chart at the pointer, or highlights the line of the legend entry under it.
function trackPointer(e) {
	const panel = e.target.closest?.('.panel')
	if (!panel?.querySelector('.plot')) return
	const under = selector => e.type === 'pointerout' ? null : e.target.closest(selector)
	const box = under('[data-step]')?.getBoundingClientRect()
	showValuesAt(panel, box && Math.min(1, Math.max(0, (e.clientX - box.left) / box.width)))
	const highlighted = [...panel.querySelectorAll('.series li')].indexOf(under('.series li'))
	panel.querySelectorAll('g').forEach((line, i) => line.classList.toggle('faded', highlighted >= 0 && i !== highlighted))
}

for (const type of ['pointerdown', 'pointermove', 'pointerout']) document.addEventListener(type, trackPointer)
