/**
 * Makes each alert of deploy/prometheus fire and resolve on a real cluster with a real Prometheus:
 * `scripts/suite.sh alerts [-- PART OF A SCENE'S TITLE …]`. Needs root, and mounts and a network of its own.
 */
import process from 'node:process'
import { conditions } from '../../../src/broker/admin/conditions/index.ts'
import { Cluster, IDS, until } from './cluster.ts'
import { type Alert, type Fixture, scenes } from './scenarios.ts'

const expected = process.argv.slice(2)
const cluster = new Cluster()
/** Members whose log and check must report an alert's condition. */
const tellers = new Map<Alert, readonly string[]>()

const titleOf = ([name, labels]: Alert): string => `${name} ${Object.values(labels ?? {})}`.trim()

async function summaryOf([name, labels = {}]: Alert): Promise<string | undefined> {
  const all = Object.entries({ ...labels, alertname: `LedgerMQ${name}` })
  const firing = await cluster.firing()
  const found = firing.find(alert => all.every(([key, value]) => alert.labels[key] === value))
  return found?.annotations['summary']
}

function quiet(alert: Alert): Promise<boolean> {
  return until(`the end of ${titleOf(alert)}`, async () => (await summaryOf(alert)) === undefined)
}

/** Waits until the log and `mqadmin check` report the same condition as the alert. */
async function reported(alert: Alert): Promise<void> {
  const ids = tellers.get(alert)
  if (ids === undefined) return
  const { code, says } = conditions.find(({ name }) => name === alert[1]!['condition'])!
  const line = new RegExp(`(WARN|ERROR).*${says}`)
  await until(`"${says}" in a log`, async () => ids.some(id => line.test(cluster.output(id))))
  const check = await until(`"${says}" in the check`, async () => {
    const text = await cluster.mqadmin('check')
    return ids.some(id => text.includes(`${cluster.address(id)}: ${code}: ${says}`)) && text
  })
  console.log(`    check: ${check}`)
}

async function execute(fixture: (fixture: Fixture) => Promise<void>): Promise<void> {
  const [leader, follower] = await cluster.whole()
  const fired: Alert[] = []
  await fixture({
    cluster,
    leader,
    follower,
    condition(condition, id) {
      const where = id === undefined ? {} : { instance: cluster.instance(id) }
      const alert: Alert = ['Condition', { condition, ...where }]
      tellers.set(alert, id === undefined ? IDS : [id])
      return alert
    },
    async fire(alerts, inject, repeated) {
      for (const alert of alerts) await quiet(alert)
      await inject()
      for (const alert of alerts) {
        const summary = await until(titleOf(alert), async () => {
          await repeated?.().catch(() => {})
          return summaryOf(alert)
        })
        console.log(`  fired: ${titleOf(alert)}: ${summary}`)
        await reported(alert)
        fired.push(alert)
      }
    }
  })
  await cluster.whole()
  for (const alert of fired) {
    await quiet(alert)
    console.log(`  resolved: ${titleOf(alert)}`)
  }
}

let isOk = false
try {
  await cluster.start()
  for (const [title, fixture] of Object.entries(scenes)) {
    if (expected.length > 0 && !expected.some(part => title.includes(part))) continue
    console.log(title)
    await execute(fixture)
  }
  isOk = true
} finally {
  await cluster.close(!isOk)
  console.log(
    isOk ? 'All alerts fired and resolved.' : `Failed. The logs are in ${cluster.directory}.`
  )
}
