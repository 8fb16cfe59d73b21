import type { Context } from 'hono'
import { html } from 'hono/html'
import { z } from 'zod'
import { measureJson, ProtocolError, tryParseJson } from '../protocol/index.ts'
import type { Env, Viewer } from './access/viewers.ts'
import { type Action, locations, type Scope } from './action.ts'
import { InputError } from './errors.ts'
import type { PageQuery, RenderedPage, View } from './page.ts'
import { CommandFailedError, type Runner } from './runner.ts'
import type { ClusterSource } from './source.ts'
import { isEnglish, valueText } from './texts/texts.ts'
import {
  actionForm,
  commandLines,
  confirmation,
  editedValuesOf,
  type FormContent,
  type FormValues,
  labelOf,
  valuesOf
} from './views/form.ts'

/** Field that indicates that the viewer has seen the effect. */
const CONFIRMED = 'confirmed'
/** Field with the settings from before the change, as the viewer saw them. */
const BEFORE = 'before'
/** Field with the settings that the form began with, as JSON. */
const SHOWN = 'shown'
/** Field with the token of a confirmation. */
const TOKEN = 'token'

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
    this.#clearCachedSettings()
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
    this.#clearCachedSettings()
    const present = await this.#action.present?.(this.#scope.source, query)
    const shown = present === undefined ? undefined : JSON.stringify(present)
    return this.#form({ ...Object.fromEntries(sent), ...present }, [], shown)
  }

  /** Handles a submitted form: requests confirmation, or runs the action once it is confirmed. */
  async submit(sent: FormValues, viewer: Viewer | null): Promise<RenderedPage> {
    const { translate } = this.#view
    if (viewer === null || !sent.has(CONFIRMED)) return this.#handle(sent, null)
    const token = sent.get(TOKEN)
    // A script confirms without having requested a confirmation.
    if (token === undefined) return this.#handle(sent, viewer)
    const used = this.#runner.confirmations.use(token, () => this.#handle(sent, viewer))
    if (used === null) {
      const notice = translate(
        'This confirmation has expired, and may have been used. Check before you confirm again.'
      )
      return this.#handle(sent, null, notice)
    }
    const page = await used.result
    if (!used.isRepeated) return page
    const note = translate('This was confirmed before, and has not been done again.')
    return { ...page, body: html`<p class="notice held">${note}</p>${page.body}` }
  }

  /** Runs the action if a viewer has confirmed it and nothing has changed since; else asks. */
  async #handle(sent: FormValues, confirmer: Viewer | null, reason = ''): Promise<RenderedPage> {
    const [action, view] = [this.#action, this.#view]
    const { translate } = view
    const formWith = (problems: readonly string[]): Promise<RenderedPage> =>
      this.#form(valuesOf(action, sent), problems, sent.get(SHOWN))
    const parsed = action.fields.safeParse(this.#inputOf(sent), errorsIn(view))
    if (!parsed.success)
      return formWith(
        parsed.error.issues.map(
          ({ path, message }) =>
            `${labelOf(action.fields, translate, String(path[0]))}: ${valueText(message, translate)}`
        )
      )
    this.#clearCachedSettings()
    const query: PageQuery = { of: name => sent.get(name) ?? view.query.of(name) }
    let before = await this.#before(query)
    const hasChanged = sent.has(BEFORE) ? sent.get(BEFORE) !== before : await this.#isStale(sent)
    let notice = hasChanged
      ? translate('Someone else has changed it in the meantime. Review the effect again.')
      : reason
    if (confirmer !== null && !hasChanged)
      try {
        return await this.#run(parsed.data, confirmer)
      } catch (error) {
        if (!(error instanceof CommandFailedError)) throw error
        // The viewer may try again, such as after the election of a leader.
        notice = error.message
        before = await this.#before(query)
      }
    try {
      const preview = await this.#runner.preview(action, parsed.data, this.#scope)
      const token = this.#runner.confirmations.issue()
      const hidden = new Map([...sent, [BEFORE, before], [TOKEN, token]])
      hidden.delete(CONFIRMED)
      return {
        title: translate(action.title),
        body: html`${notice === '' ? '' : html`<p class="bad" role="alert">${notice}</p>`}${confirmation(action, view, preview, hidden)}`
      }
    } catch (error) {
      if (!(error instanceof InputError) || action.isComplete) throw error
      return formWith([translate(error.text, ...error.values)])
    }
  }

  #inputOf(sent: FormValues): Record<string, unknown> {
    if (!this.#action.isPartial) return valuesOf(this.#action, sent)
    const shown = tryParseJson(sent.get(SHOWN) ?? 'null')
    const isObject = typeof shown === 'object' && shown !== null
    return editedValuesOf(this.#action, sent, isObject ? (shown as Record<string, unknown>) : null)
  }

  /** Resolves to whether the settings have changed since the form was opened. */
  async #isStale(sent: FormValues): Promise<boolean> {
    if (!sent.has(SHOWN)) return false
    // A form is posted to the address that it was opened with.
    const present = await this.#action.present?.(this.#scope.source, this.#view.query)
    return JSON.stringify(present) !== sent.get(SHOWN)
  }

  /** Cached settings would hide a change that another tool has just made. */
  #clearCachedSettings(): void {
    if (this.#action.present !== undefined) this.#scope.source.clearCache()
  }

  /** Returns the settings before the change as text, with the name servers that they come from. */
  async #before(query: PageQuery): Promise<string> {
    const present = (await this.#action.present?.(this.#scope.source, query)) ?? null
    // The viewer may have chosen another cluster in another window.
    return JSON.stringify([this.#scope.source.admin.nameServers.addresses, present])
  }

  async #run(input: z.output<Action['fields']>, { name }: Viewer): Promise<RenderedPage> {
    const { translate, to } = this.#view
    const { commands, summary, warnings, resultOf } = await this.#runner.run(
      this.#action,
      input,
      this.#scope,
      name
    )
    const problem = this.#action.problem?.(resultOf) ?? null
    const own = this.#action.summary?.(resultOf)
    const text = (own ?? summary).trim()
    const shown = text === '' ? '' : html`<pre>${text}</pre>`
    // Commands print only English.
    const isForeign = own === undefined && text !== '' && !isEnglish(translate)
    return {
      title: translate(this.#action.title),
      body: html`<p class="${problem === null ? 'good' : 'bad'}" role="status">${translate(problem ?? 'Done.')} <a href="${to(this.#action.next(input))}">${translate('Continue')}</a></p>
${warnings.map(warning => html`<p class="warn">${warning}</p>`)}${isForeign ? html`<details><summary>${translate('Output of the command')}</summary>${shown}</details>` : shown}${commandLines(translate, commands)}`
    }
  }

  async #form(
    values: FormContent['values'],
    problems: readonly string[],
    shown: string | undefined
  ): Promise<RenderedPage> {
    const [action, view] = [this.#action, this.#view]
    const hidden = new Map(shown === undefined ? [] : [[SHOWN, shown]])
    const hasChoice = 'place' in action.fields.shape && !action.isComplete
    const choices = hasChoice ? { place: await locations(this.#scope.source) } : {}
    return {
      title: view.translate(action.title),
      body: actionForm(action, view, { values, choices, problems, hidden })
    }
  }
}

/** Makes validation errors use the viewer's language. */
function errorsIn({ translate }: View): { error?: z.core.$ZodErrorMap } {
  return isEnglish(translate) ? {} : { error: z.locales.zhCN().localeError }
}
