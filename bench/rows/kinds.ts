import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import * as ownClient from '../../src/client/index.ts'
import { orderOf } from '../harness/rounds.ts'
import type { System } from '../harness/system.ts'
import { type ClientModule, KINDS, type Kind, measureKind } from '../loads/kindLoad.ts'
import { KINDS_HEAD, type KindSeries, kindLine } from '../report/kindFigures.ts'

/** A system with the client that uses it. */
export interface KindsSide {
  readonly system: System
  readonly client: ClientModule
  readonly kinds: readonly Kind[]
}

/** Returns our build, or another built checkout with its own client. */
export async function ledgerMqSide(system: System, checkout?: string): Promise<KindsSide> {
  if (checkout === undefined) return { system, client: ownClient, kinds: KINDS }
  const file = pathToFileURL(join(resolve(checkout), 'build/src/client/index.js'))
  return { system, client: await import(file.href), kinds: KINDS }
}

export function rocketMqSide(system: System): KindsSide {
  return { system, client: ownClient, kinds: KINDS.filter(({ isInRocketMq }) => isInRocketMq) }
}

/** Row `kinds`: every kind of message on each side, in alternating rounds after a warm-up. */
export async function measureKinds(
  sides: readonly KindsSide[],
  messages: number,
  rounds: number
): Promise<KindSeries[]> {
  for (const side of sides) {
    const untilMs = performance.now() + (side.system.warmUpSecondsMin ?? 0) * 1_000
    do await measureRound(side, messages)
    while (performance.now() < untilMs)
  }
  const all: KindSeries[] = []
  for (let round = 0; round < rounds; round++)
    for (const i of orderOf(round, sides.length))
      for (const measured of await measureRound(sides[i]!, messages)) {
        const known = all.find(
          each => each.system === measured.system && each.kind === measured.kind
        )
        if (known === undefined) all.push(measured)
        else known.reports.push(...measured.reports)
      }
  return KINDS.flatMap(({ name }) => all.filter(({ kind }) => kind === name))
}

async function measureRound(
  { system, client, kinds }: KindsSide,
  messages: number
): Promise<KindSeries[]> {
  const target = await system.target!()
  const round: KindSeries[] = []
  for (const kind of kinds) {
    await system.rest?.()
    const report = await measureKind(client, target, kind, messages)
    round.push({ system: system.name, kind: kind.name, reports: [report] })
  }
  return round
}

export function printKinds(all: readonly KindSeries[]): void {
  console.log(['', ...KINDS_HEAD, ...all.map(series => kindLine(all, series))].join('\n'))
}
