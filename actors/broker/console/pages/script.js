'use strict'
// Pages are whole without this: it keeps them up to date, and has "/" go to the search.

const visible = () => document.visibilityState === 'visible'

// busy reports whether somebody would lose what they do if the page changed under their hands.
function busy() {
	const at = document.activeElement
	return !getSelection().isCollapsed || at && at.matches('input, select, textarea, button')
}

// alike returns what finds all that can have the focus and are like one of them: by where they
// lead, or else by what they are a part of.
function alike(one) {
	const name = e => e.tagName + (e.getAttribute('href') ?? e.closest('[id]')?.id)
	const wanted = name(one)
	return () => [...document.querySelectorAll('a, summary, [tabindex]')].filter(e => name(e) === wanted)
}

// keepPlace returns what puts the focus and tables that were scrolled back to where they are now.
function keepPlace() {
	const tables = () => [...document.querySelectorAll('.wide')]
	const left = tables().map(t => t.scrollLeft)
	const same = alike(document.activeElement)
	const nth = same().indexOf(document.activeElement)
	return () => {
		tables().forEach((t, i) => { t.scrollLeft = left[i] ?? 0 })
		same()[nth]?.focus({ preventScroll: true })
	}
}

// refresh puts what the server says now in the place of what is shown; what was folded open stays so.
async function refresh() {
	if (!visible() || busy()) return
	const answer = await fetch(location.href, { headers: { Accept: 'text/html' } })
	if (!answer.ok || busy()) return
	const fresh = new DOMParser().parseFromString(await answer.text(), 'text/html')
	for (const open of document.querySelectorAll('details[open][id]')) {
		const same = fresh.getElementById(open.id)
		if (same) same.open = true
	}
	const backToPlace = keepPlace()
	for (const part of ['main', 'footer']) document.querySelector(part).replaceWith(fresh.querySelector(part))
	backToPlace()
	live()
}

function live() {
	for (const sign of document.querySelectorAll('.live')) sign.hidden = false
}

const every = Number(document.body.dataset.live)
if (every) {
	live()
	setInterval(() => refresh().catch(() => {}), every * 1000) // the node is away: what is shown says since when
}

document.addEventListener('keydown', e => {
	const search = document.querySelector('input[type=search]')
	if (e.key === '/' && search && !e.target.matches('input, textarea, select')) {
		e.preventDefault()
		search.focus()
	}
})
