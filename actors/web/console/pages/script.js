'use strict'
// Optional enhancements: auto-refresh, the "/" search shortcut and the dashboards' cursor. Pages
// work without this script.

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
