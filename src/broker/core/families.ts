import type { MetricFamily, MetricValue } from '../../platform/index.ts'
import { isSystemGroup, isSystemTopic } from '../../protocol/index.ts'
import type { LiveConfig } from '../config/index.ts'
import type { Histogram } from './stats/index.ts'

export type Labels = Readonly<Record<string, string>>
/** Values of a family, each with the labels that distinguish it. */
export type Values<V = number> = Iterable<readonly [Labels, V]>

/** Labels of 5.3's metrics about the store. */
export const ON_DISK: Labels = { storage_type: 'local', storage_medium: 'disk' }

export function groupLabels(topic: string, group: string): Labels {
  return {
    topic,
    consumer_group: group,
    is_system: String(isSystemTopic(topic) || isSystemGroup(group))
  }
}

/** Collects metric families under RocketMQ 5.3's names. Every value gets the broker's labels. */
export class MetricFamilies {
  readonly list: MetricFamily[] = []
  readonly #common: Labels
  readonly #valuesMax: number

  constructor({ values, settings }: LiveConfig) {
    this.#valuesMax = values.metricsOtelCardinalityLimit
    this.#common = {
      ...labelsOf(values.metricsLabel),
      cluster: settings.clusterName,
      node_type: 'broker',
      node_id: settings.brokerName
    }
  }

  gauge(name: string, help: string, values: Values | number): void {
    this.#add('gauge', name, help, values)
  }

  /** Adds a total since the start. */
  counter(name: string, help: string, values: Values): void {
    this.#add('counter', name, help, values)
  }

  histogram(name: string, help: string, histograms: Values<Histogram>): void {
    const values: MetricValue[] = []
    for (const [own, histogram] of this.#bounded(histograms)) {
      const labels = { ...this.#common, ...own }
      let count = 0
      for (const [i, times] of histogram.counts.entries()) {
        count += times
        const le = i < histogram.bounds.length ? histogram.bounds[i]!.toFixed(1) : '+Inf'
        values.push({ metricName: `${name}_bucket`, labels: { ...labels, le }, value: count })
      }
      values.push({ metricName: `${name}_sum`, labels, value: histogram.sum })
      values.push({ metricName: `${name}_count`, labels, value: count })
    }
    this.list.push({ type: 'histogram', name, help, values })
  }

  #add(type: 'gauge' | 'counter', name: string, help: string, values: Values | number): void {
    const all: Values = typeof values === 'number' ? [[{}, values]] : values
    const found = Array.from(this.#bounded(all), ([own, value]) => ({
      labels: { ...this.#common, ...own },
      value
    }))
    this.list.push({ type, name, help, values: found })
  }

  *#bounded<V>(values: Values<V>): Values<V> {
    let left = this.#valuesMax
    for (const value of values) {
      if (left-- <= 0) return
      yield value
    }
  }
}

/** Parses `name:value,name:value`. Invalid pairs are ignored, as in RocketMQ. */
function labelsOf(text: string): Labels {
  const labels: Record<string, string> = {}
  for (const pair of text.split(',')) {
    const [name = '', value, ...rest] = pair.split(':')
    if (name === '' || value === undefined || rest.length > 0) continue
    labels[name.trim().replace(/[^a-zA-Z0-9_]|^(?=\d)/g, '_')] = value.trim()
  }
  return labels
}
