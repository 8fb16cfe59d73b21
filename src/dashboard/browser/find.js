// Makes the `/` key focus the search field, unless the viewer is typing.
addEventListener('keydown', event => {
  const field = document.querySelector('#find')
  if (event.key !== '/' || event.ctrlKey || event.metaKey) return
  if (!(field instanceof HTMLInputElement && event.target instanceof Element)) return
  if (event.target.closest('input:not([type=checkbox]), textarea, select')) return
  event.preventDefault()
  field.focus()
  field.select()
})
