/** A group is paused by its setting `consumeEnable`. */
import { html } from 'hono/html'
import { z } from 'zod'
import type { SubscriptionGroupConfig } from '../../client/index.ts'
import type { Html, View } from '../page.ts'
import { actionLink } from '../views/html.ts'

export const pauseField = z
  .enum(['paused', 'partly paused'])
  .nullable()
  .describe('whether all or some broker groups deliver nothing to the group; else null')
type Pause = z.output<typeof pauseField>

/** Combines the settings at all broker groups; undefined stands for one without the group. */
export function pauseOf(configs: readonly (SubscriptionGroupConfig | undefined)[]): Pause {
  if (!configs.some(config => config?.consumeEnable === false)) return null
  return configs.some(config => config?.consumeEnable) ? 'partly paused' : 'paused'
}

export function pauseMark(pause: Pause, { translate }: View): Html | string {
  return pause === null ? '' : html` <strong class="warn">${translate(pause)}</strong>`
}

export function pauseLinks(group: string, pause: Pause, view: View): Html {
  return html`${pause === 'paused' ? '' : actionLink(view, 'pauseGroup', 'Pause', { group })}${pause === null ? '' : actionLink(view, 'resumeGroup', 'Resume', { group })}`
}
