// Adds new messages to a page. The rows come from the server, which has escaped them. A paused or
// hidden page does not poll.
const ROWS_MAX = 500
const container = /** @type {HTMLElement} */ (document.querySelector('#tail'))
const pause = /** @type {HTMLInputElement} */ (document.querySelector('#pause'))

async function poll() {
  const startMs = performance.now()
  if (!pause.checked && !document.hidden) {
    const response = await fetch(container.dataset['next'] ?? '').catch(() => null)
    if (response?.ok) add(new DOMParser().parseFromString(await response.text(), 'text/html'))
  }
  // A slow response costs the brokers more.
  setTimeout(poll, Math.min(10_000, Math.max(1_000, 20 * (performance.now() - startMs))))
}

/** @param {Document} page */
function add(page) {
  const fresh = page.getElementById('tail')
  // The session has ended.
  if (fresh === null) return location.reload()
  container.dataset['next'] = fresh.dataset['next']
  const rows = fresh.querySelectorAll('tbody tr')
  if (rows.length === 0) return
  const body = container.querySelector('tbody')
  if (body === null) return container.replaceChildren(...fresh.childNodes)
  container.querySelector('.warn')?.remove()
  const warning = fresh.querySelector('.warn')
  if (warning !== null) container.prepend(warning)
  body.prepend(...rows)
  while (body.rows.length > ROWS_MAX) body.deleteRow(-1)
}

setTimeout(poll, 1_000)
