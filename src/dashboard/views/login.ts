import { html } from 'hono/html'
import type { RenderedPage, View } from '../page.ts'

export function loginForm({ translate }: View, isWrong: boolean): RenderedPage {
  return {
    title: translate('Log in'),
    body: html`${isWrong ? html`<p class="bad" role="alert">${translate('Wrong name or password.')}</p>` : ''}
<form method="post" class="fields">
<p><label for="name">${translate('Name')}</label><input id="name" name="name" autocomplete="username" required autofocus></p>
<p><label for="password">${translate('Password')}</label><input id="password" name="password" type="password" autocomplete="current-password" required></p>
<p><button>${translate('Log in')}</button></p></form>`
  }
}
