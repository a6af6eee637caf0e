'use strict'
// Optional enhancements: auto-refresh and the "/" search shortcut. Pages work without this
// script.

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

// refresh reloads the page content and preserves expanded sections.
async function refresh() {
	if (!visible() || isUserInteracting()) return
	const response = await fetch(location.href, { headers: { Accept: 'text/html' } })
	if (!response.ok || isUserInteracting()) return
	const fresh = new DOMParser().parseFromString(await response.text(), 'text/html')
	for (const open of document.querySelectorAll('details[open][id]')) {
		const same = fresh.getElementById(open.id)
		if (same) same.open = true
	}
	const restoreViewState = saveViewState()
	for (const part of ['main', 'footer']) document.querySelector(part).replaceWith(fresh.querySelector(part))
	restoreViewState()
	live()
}

function live() {
	for (const sign of document.querySelectorAll('.live')) sign.hidden = false
}

const every = Number(document.body.dataset.live)
if (every) {
	live()
	setInterval(() => refresh().catch(() => {}), every * 1000) // on failure, the footer shows the last update
}

document.addEventListener('keydown', e => {
	const search = document.querySelector('input[type=search]')
	if (e.key === '/' && search && !e.target.matches('input, textarea, select')) {
		e.preventDefault()
		search.focus()
	}
})
