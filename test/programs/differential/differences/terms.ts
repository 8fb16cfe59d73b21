/** Shorthands for rules. */
import type { Mismatch, View } from '../comparison.ts'

export const V4 = { release: '4.9.7' } as const
export const V5 = { release: '5.5.1' } as const
export const SENDS = ['SEND_MESSAGE', 'SEND_MESSAGE_V2', 'SEND_BATCH_MESSAGE']
export const PULLS = ['PULL_MESSAGE', 'LITE_PULL_MESSAGE']

export const present = (value: View): boolean => value !== undefined
export const anything = (): boolean => true
export const header = (...names: string[]): string[] => names.map(name => `header.${name}`)
export const property = (...names: string[]): string[] =>
  names.map(name => `messages.*.properties.${name}`)

export const isRejected = ({ exchange }: Mismatch): boolean => exchange.theirs.code !== 0
