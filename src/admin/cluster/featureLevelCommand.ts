/** Confirms an upgrade, like `kafka-features.sh upgrade` (docs/operating/upgrades.md). */
import { reasonOf } from '../../platform/index.ts'
import { command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { integer, TARGET, value } from '../cli/options.ts'
import { callLeader } from './leaders.ts'

export const upgradeFeatureLevel = command({
  name: 'upgradeFeatureLevel',
  description: 'Enable the formats of a new version; older versions then cannot run in the group',
  example: '-c RaftCluster',
  options: {
    ...TARGET,
    level: value('l', 'feature level (default: the highest that the leader supports)', integer)
  },
  async *run(context, { brokerAddr, clusterName, level }) {
    const upgrade = async (address: string): Promise<string> => {
      const { refusal, text } = await context.admin.brokers.upgradeFeatureLevel(
        address,
        level ?? undefined
      )
      if (refusal !== '') throw new CommandError(text)
      return text
    }
    if (brokerAddr !== null) yield { broker: brokerAddr, remark: await upgrade(brokerAddr) }
    for (const { brokerName } of brokerAddr === null ? await context.groups(clusterName) : []) {
      try {
        yield { broker: brokerName, remark: await callLeader(context, brokerName, upgrade) }
      } catch (error) {
        context.omissions.add(brokerName, reasonOf(error))
      }
    }
  },
  text: ({ broker, remark }) => `${broker}: ${remark}\n`
})
