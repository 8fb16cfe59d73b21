/** Differences between RocketMQ's clients, by the language that their frames declare. */
import { LanguageCode } from './frames/languageCodes.ts'

const NS_PER_MS = 1_000_000

/** Property in which Alibaba's `ons-client` sends a delivery time, ms since 1970. */
export const ONS_DELIVERY_TIME = '__STARTDELIVERTIME'

/** Returns the version of a subscription in ms. Go counts nanoseconds. */
export function subscriptionVersionMs(version: number, language: number): number {
  return language === LanguageCode.GO ? Math.floor(version / NS_PER_MS) : version
}

/** Returns whether the client sends the TTL of a request in seconds instead of ms. */
export function hasTtlInSeconds(language: number): boolean {
  return language === LanguageCode.GO
}

/** Returns whether the client's timeouts assume that locks and heartbeats wait for no disk. */
export function hasShortTimeouts(language: number): boolean {
  return language !== LanguageCode.OTHER
}
