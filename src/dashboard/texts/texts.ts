import { CHINESE } from './chinese.ts'

/** An English text of the console. `{0}`, `{1}` and so on stand for values. */
export type Text = keyof typeof CHINESE

export const LANGUAGES = ['en', 'zh'] as const
export type Language = (typeof LANGUAGES)[number]

/** Returns a text in the viewer's language. Numbers are grouped by thousands. */
export type Translate = (text: Text, ...values: readonly (string | number)[]) => string

const numbers = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1 })

export function translator(language: Language): Translate {
  return (text, ...values) =>
    (language === 'zh' ? CHINESE[text] : text).replace(/\{(\d)\}/g, (_, index: string) => {
      const value = values[Number(index)] ?? ''
      return typeof value === 'number' ? numbers.format(value) : value
    })
}

export function isEnglish(translate: Translate): boolean {
  return translate('yes') === 'yes'
}

/** Translates a value, such as a setting or a state, if the console has a text for it. */
export function valueText(value: unknown, translate: Translate): string {
  const text = typeof value === 'boolean' ? (value ? 'yes' : 'no') : String(value)
  return isText(text) ? translate(text) : text
}

/** Whether the console has this text; labels of schemas are plain strings. */
export function isText(text: string): text is Text {
  return Object.hasOwn(CHINESE, text)
}
