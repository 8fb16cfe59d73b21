import { html } from 'hono/html'
import { z } from 'zod'
import type { Action } from '../action.ts'
import type { Html, View } from '../page.ts'
import type { Preview } from '../runner.ts'
import { isText, type Translate } from '../texts/texts.ts'
import { zoneText } from './html.ts'

/** Values of a form as the browser sends them. */
export type FormValues = ReadonlyMap<string, string>

/** A property of a JSON schema, as far as forms use it. */
interface Property {
  readonly type?: string
  readonly title?: string
  readonly description?: string
  readonly enum?: readonly string[]
  /** Items of a list, whose values are shown as check boxes. */
  readonly items?: { readonly enum?: readonly string[] }
  readonly default?: unknown
  readonly minimum?: number
  readonly maximum?: number
  /** Kind of `input`, or `textarea`; see `action.ts`. */
  readonly input?: string
}

function propertiesOf(fields: z.ZodObject): [string, Property, boolean][] {
  const schema = z.toJSONSchema(fields, { io: 'input' })
  const required = new Set(schema.required)
  return Object.entries(schema.properties ?? {}).map(([name, property]) => [
    name,
    property as Property,
    required.has(name)
  ])
}

/** Converts what a browser sent to the types of the action's fields, which are then checked. */
export function valuesOf(action: Action, sent: FormValues): Record<string, unknown> {
  const values: Record<string, unknown> = {}
  for (const [name, { type }] of propertiesOf(action.fields)) {
    // Browsers end each line of a text area with CR and LF.
    const text = sent.get(name)?.replaceAll('\r\n', '\n')
    // Browsers leave out a check box that is not checked.
    if (type === 'boolean') values[name] = text !== undefined && text !== 'false'
    else if (text === undefined || text === '') continue
    else if (type === 'array') values[name] = text.split(',')
    else values[name] = type === 'integer' || type === 'number' ? Number(text) : text
  }
  return values
}

/**
 * Like `valuesOf`, without the settings that the viewer has not edited. `shown` has the values with
 * which the form began; it is null for a script, which names its settings by sending them.
 */
export function editedValuesOf(
  action: Action,
  sent: FormValues,
  shown: Readonly<Record<string, unknown>> | null
): Record<string, unknown> {
  const values = valuesOf(action, sent)
  for (const [name, { type }, isRequired] of propertiesOf(action.fields)) {
    if (isRequired) continue
    if (shown === null && !sent.has(name)) delete values[name]
    if (shown === null || !Object.hasOwn(shown, name)) continue
    // An emptied field is an edit, if the action has a meaning for it.
    if (type === 'array') values[name] ??= []
    else if (z.safeParse(action.fields.shape[name], '').success) values[name] ??= ''
    if (String(values[name]) === String(shown[name])) delete values[name]
  }
  return values
}

export interface FormContent {
  /** Fields that the form returns unchanged. */
  readonly hidden: FormValues
  readonly values: Readonly<Record<string, unknown>>
  readonly choices: Readonly<Record<string, readonly string[]>>
  /** Reasons why the values were rejected. */
  readonly problems: readonly string[]
}

/** Creates the form of an action. Fields that the link specified are read-only. */
export function actionForm(
  action: Action,
  view: View,
  { values, choices, problems, hidden }: FormContent
): Html {
  const { translate, query } = view
  const hasFile = propertiesOf(action.fields).some(([, { input }]) => input === 'file')
  const fields = propertiesOf(action.fields).map(([name, property, isRequired]) => {
    const value = values[name] ?? property.default ?? ''
    if (query.of(name) !== '' && query.of(name) === String(value))
      return html`<p><label>${label(translate, name, property)}</label><output>${String(value)}</output><input type="hidden" name="${name}" value="${String(value)}"></p>`
    const id = `field-${name}`
    const hint = property.description ?? ''
    return html`<p><label for="${id}">${label(translate, name, property)}</label>
${input(name, property, { value, options: property.enum ?? choices[name], isRequired }, translate)}
${isText(hint) ? html`<small>${translate(hint)}</small>` : ''}${property.input === 'datetime-local' ? html`<small>${translate('Time zone: {0}', zoneText(view.nowMs))}</small>` : ''}</p>`
  })
  return html`${problems.map(problem => html`<p class="bad" role="alert">${problem}</p>`)}
<form method="post" class="fields"${hasFile ? html` enctype="multipart/form-data"` : ''}>${fields}${hiddenInputs(hidden)}
<p><button>${translate('Continue')}</button></p></form>`
}

function hiddenInputs(hidden: FormValues): Html[] {
  return [...hidden].map(
    ([name, value]) => html`<input type="hidden" name="${name}" value="${value}">`
  )
}

function label(translate: Translate, name: string, { title = name }: Property): string {
  return isText(title) ? translate(title) : title
}

/** Returns the label of an action's field. */
export function labelOf(fields: z.ZodObject, translate: Translate, name: string): string {
  const found = propertiesOf(fields).find(([each]) => each === name)
  return label(translate, name, found?.[1] ?? {})
}

function input(
  name: string,
  { type, items, minimum, maximum, input: kind }: Property,
  field: { value: unknown; options: readonly string[] | undefined; isRequired: boolean },
  translate: Translate
): Html {
  const value = String(field.value)
  const id = `field-${name}`
  const required = field.isRequired ? html` required` : ''
  if (items?.enum !== undefined) {
    const chosen = value.split(',')
    return html`<span class="boxes">${items.enum.map(option => html`<label><input type="checkbox" name="${name}" value="${option}"${chosen.includes(option) ? html` checked` : ''}> ${isText(option) ? translate(option) : option}</label>`)}</span>`
  }
  if (type === 'boolean')
    return html`<input type="checkbox" id="${id}" name="${name}" value="true"${value === 'true' ? html` checked` : ''}>`
  if (field.options !== undefined)
    return html`<select id="${id}" name="${name}"${required}>${field.options.map(option => html`<option value="${option}"${option === value ? html` selected` : ''}>${isText(option) ? translate(option) : option}</option>`)}</select>`
  // Browsers drop the first line break of a text area, which must not be one of the value.
  if (kind === 'textarea')
    return html`<textarea id="${id}" name="${name}" rows="8"${required}>\n${value}</textarea>`
  if (type === 'integer')
    return html`<input type="number" id="${id}" name="${name}" value="${value}" min="${minimum}" max="${maximum}"${required}>`
  if (kind === 'file')
    return html`<input type="file" id="${id}" name="${name}" multiple${required}>`
  const step = kind === 'datetime-local' ? html` step="1"` : ''
  return html`<input type="${kind ?? 'text'}" id="${id}" name="${name}" value="${value}"${step}${required} autocomplete="off">`
}

/**
 * Creates a confirmation form that describes the effect. `hidden` contains the fields to resubmit.
 */
export function confirmation(
  action: Action,
  { translate }: View,
  { effect, commands }: Preview,
  hidden: FormValues
): Html {
  return html`<div class="card">${effect.map(sentence => html`<p>${sentence}</p>`)}
<form method="post">${hiddenInputs(hidden)}
<p><button name="confirmed" value="yes" class="${action.isDangerous ? 'danger' : 'main'}">${translate(action.title)}</button></p></form></div>
${commandLines(translate, commands)}`
}

export function commandLines(translate: Translate, commands: readonly string[]): Html {
  if (commands.length === 0) return html``
  return html`<h2>${translate('As a command')}</h2><pre>${commands.join('\n')}</pre>`
}
