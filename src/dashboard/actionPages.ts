import type { Context } from 'hono'
import { html } from 'hono/html'
import { z } from 'zod'
import { measureJson, ProtocolError } from '../protocol/index.ts'
import type { Env, Viewer } from './access/viewers.ts'
import { type Action, locations, type Scope } from './action.ts'
import type { PageQuery, RenderedPage, View } from './page.ts'
import { CommandFailedError, type Runner } from './runner.ts'
import type { ClusterSource } from './source.ts'
import {
  actionForm,
  commandLines,
  confirmation,
  type FormContent,
  type FormValues,
  labelOf,
  valuesOf
} from './views/form.ts'

/** Field that indicates that the viewer has seen the effect. */
const CONFIRMED = 'confirmed'
/** Field with the settings from before the change, as the viewer saw them. */
const BEFORE = 'before'

/** The form, the confirmation and the result of one action, and its JSON endpoint. */
export class ActionPages {
  readonly #action: Action
  readonly #runner: Runner
  readonly #view: View
  readonly #scope: Scope

  constructor(action: Action, runner: Runner, source: ClusterSource, view: View) {
    this.#action = action
    this.#runner = runner
    this.#view = view
    this.#scope = { source, translate: view.translate }
  }

  /** Handles an API request: runs the action, or describes its effect. */
  async handleApi(context: Context<Env>): Promise<Response> {
    const [action, scope] = [this.#action, this.#scope]
    let input: unknown = null
    try {
      const text = await context.req.text()
      measureJson(text)
      input = JSON.parse(text)
    } catch (error) {
      if (error instanceof ProtocolError) return context.json({ error: error.message }, 400)
    }
    const parsed = action.fields.strict().safeParse(input)
    if (!parsed.success) {
      const error = parsed.error.issues.map(issue => `${issue.path.join('.')}: ${issue.message}`)
      return context.json({ error: input === null ? 'Send JSON' : error.join('; ') }, 400)
    }
    if (this.#view.query.of('preview') !== '')
      return context.json(await this.#runner.preview(action, parsed.data, scope))
    const { name } = context.get('viewer')
    const { commands, output } = await this.#runner.run(action, parsed.data, scope, name)
    return context.json({ commands, output })
  }

  /** Shows the form, or the confirmation if the link had all fields. */
  async show(): Promise<RenderedPage> {
    const { query } = this.#view
    const fields = Object.keys(this.#action.fields.shape)
    const input = fields.map(name => [name, query.of(name)] as const)
    const sent = new Map(input.filter(([, value]) => value !== ''))
    if (this.#action.isComplete) return this.submit(sent, null)
    const present = await this.#action.present?.(this.#scope.source, query)
    return this.#form({ ...Object.fromEntries(sent), ...present }, [])
  }

  /** Handles a submitted form: requests confirmation, or runs the action once it is confirmed. */
  async submit(sent: FormValues, viewer: Viewer | null): Promise<RenderedPage> {
    const [action, view] = [this.#action, this.#view]
    const { translate } = view
    const values = valuesOf(action, sent)
    const parsed = action.fields.safeParse(values, errorsIn(view))
    if (!parsed.success) {
      const problems = parsed.error.issues.map(
        ({ path, message }) => `${labelOf(action.fields, translate, String(path[0]))}: ${message}`
      )
      return this.#form(values, problems)
    }
    const query: PageQuery = { of: name => sent.get(name) ?? view.query.of(name) }
    let before = await this.#before(query)
    const hasChanged = sent.has(BEFORE) && sent.get(BEFORE) !== before
    let notice = hasChanged
      ? translate('Someone else has changed it in the meantime. Review the effect again.')
      : ''
    if (viewer !== null && sent.has(CONFIRMED) && !hasChanged)
      try {
        return await this.#run(parsed.data, viewer)
      } catch (error) {
        if (!(error instanceof CommandFailedError)) throw error
        // The viewer may try again, such as after the election of a leader.
        notice = error.message
        before = await this.#before(query)
      }
    const preview = await this.#runner.preview(action, parsed.data, this.#scope)
    const fields = [...sent].filter(([name]) => name !== CONFIRMED && name !== BEFORE)
    const hidden = new Map([...fields, [BEFORE, before]])
    return {
      title: translate(action.title),
      body: html`${notice === '' ? '' : html`<p class="bad" role="alert">${notice}</p>`}${confirmation(action, view, preview, hidden)}`
    }
  }

  /** Returns the settings before the change as text, with the name servers that they come from. */
  async #before(query: PageQuery): Promise<string> {
    const present = (await this.#action.present?.(this.#scope.source, query)) ?? null
    // The viewer may have chosen another cluster in another window.
    return JSON.stringify([this.#scope.source.admin.nameServers.addresses, present])
  }

  async #run(input: z.output<Action['fields']>, { name }: Viewer): Promise<RenderedPage> {
    const { translate, to } = this.#view
    const { commands, summary, resultOf } = await this.#runner.run(
      this.#action,
      input,
      this.#scope,
      name
    )
    const problem = this.#action.problem?.(resultOf) ?? null
    const shown = (this.#action.summary?.(resultOf) ?? summary).trim()
    return {
      title: translate(this.#action.title),
      body: html`<p class="${problem === null ? 'good' : 'bad'}" role="status">${translate(problem ?? 'Done.')} <a href="${to(this.#action.next(input))}">${translate('Continue')}</a></p>
${shown === '' ? '' : html`<pre>${shown}</pre>`}${commandLines(translate, commands)}`
    }
  }

  async #form(values: FormContent['values'], problems: readonly string[]): Promise<RenderedPage> {
    const [action, view] = [this.#action, this.#view]
    const hasChoice = 'place' in action.fields.shape && !action.isComplete
    const choices = hasChoice ? { place: await locations(this.#scope.source) } : {}
    return {
      title: view.translate(action.title),
      body: actionForm(action, view, { values, choices, problems })
    }
  }
}

/** Makes validation errors use the viewer's language. */
function errorsIn({ translate }: View): { error?: z.core.$ZodErrorMap } {
  return translate('yes') === 'yes' ? {} : { error: z.locales.zhCN().localeError }
}
