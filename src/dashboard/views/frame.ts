import { html } from 'hono/html'
import type { Viewer } from '../access/viewers.ts'
import type { RenderedPage, View } from '../page.ts'
import type { Language, Text } from '../texts/texts.ts'
import { zonedText } from './html.ts'

const REFRESH_SECONDS = 5

export interface MenuItem {
  readonly path: string
  readonly text: Text
}

export interface Frame {
  readonly view: View
  readonly language: Language
  /** null before the login. */
  readonly viewer: Viewer | null
  /** Whether the viewer can log out. */
  readonly hasSession: boolean
  readonly menu: readonly MenuItem[]
  /** Path of the page; empty for an error. */
  readonly path: string
  /** Address of the request. */
  readonly url: string
  readonly nameServers: readonly string[]
  readonly nowMs: number
  /** Warnings that concern every page. */
  readonly notices: readonly string[]
  /** Whether the page can reload itself. */
  readonly isLive: boolean
}

/** Creates the document around a page. */
export function document({ title, body, links }: RenderedPage, frame: Frame): RenderedPage['body'] {
  const { view, language, viewer, path, url } = frame
  const { translate, to } = view
  const isReloading = frame.isLive && new URL(url).searchParams.has('live')
  const other = language === 'en' ? 'zh' : 'en'
  return html`<!doctype html>
<html lang="${language === 'zh' ? 'zh-CN' : 'en'}"><head><meta charset="utf-8"><title>${title} – LedgerMQ</title>
<meta name="viewport" content="width=device-width, initial-scale=1">
${isReloading ? html`<meta http-equiv="refresh" content="${REFRESH_SECONDS}">` : ''}
<link rel="stylesheet" href="${to('/style.css')}"><script type="module" src="${to('/find.js')}"></script></head>
<body><a class="skip" href="#main">${translate('Skip to the content')}</a>
<header><a class="brand" href="${to('/')}">LedgerMQ</a>
${viewer === null ? '' : findField(frame)}
${viewer === null ? '' : html`<nav aria-label="${translate('Pages')}">${frame.menu.map(({ path: at, text }) => html`<a href="${to(at)}"${isAt(path, at) ? html` aria-current="page"` : ''}>${translate(text)}</a>`)}</nav>`}
<div class="tools"><a href="${withField(url, 'lang', other)}" lang="${other === 'zh' ? 'zh-CN' : 'en'}" hreflang="${other}">${other === 'zh' ? '简体中文' : 'English'}</a>
${viewer !== null && frame.hasSession ? html`<form method="post" action="${to('/logout')}"><span>${viewer.name}</span> <button class="link">${translate('Log out')}</button></form>` : ''}</div></header>
<main id="main">${frame.notices.map(notice => html`<p class="notice" role="alert">${notice}</p>`)}<div class="title"><h1>${title}</h1><div class="links">${links ?? ''}</div></div>
${body}
</main>
<footer>${viewer === null ? '' : html`<span>${frame.nameServers.join(', ')}</span> <span>${zonedText(frame.nowMs)}</span>`}
${frame.isLive ? html`<a href="${withField(url, 'live', isReloading ? null : '1')}">${isReloading ? translate('Stop updating') : translate('Update every {0} s', REFRESH_SECONDS)}</a>` : ''}</footer></body></html>`
}

/** Creates the field that searches all topics. The `/` key focuses it. */
function findField({ view: { translate, to, query }, path }: Frame): RenderedPage['body'] {
  const label = translate('Find by key or id')
  return html`<form class="find" action="${to('/find')}"><input id="find" name="q" value="${path === '/find' ? query.of('q') : ''}" placeholder="${label}" aria-label="${label}" aria-keyshortcuts="/" enterkeyhint="search" autocapitalize="off" spellcheck="false" required><kbd aria-hidden="true">/</kbd></form>`
}

function isAt(path: string, at: string): boolean {
  return path === at || (at !== '/' && path.startsWith(`${at}/`))
}

/** Returns the query of an address with one field changed; null removes it. */
function withField(url: string, name: string, value: string | null): string {
  const fields = new URL(url).searchParams
  if (value === null) fields.delete(name)
  else fields.set(name, value)
  return `?${fields}`
}
