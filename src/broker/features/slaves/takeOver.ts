import { RaftStartError } from '../../../raft/index.ts'
import { promoteSlave, type StoreOptions, type WritableStore } from '../../../store/index.ts'
import type { Settings } from '../../config/index.ts'

interface OpenOptions extends Pick<StoreOptions, 'platform' | 'logger' | 'openState'> {
  readonly settings: Settings
}

/**
 * Opens the store with `open`. If this master was a slave at its last start, the store is promoted
 * first. That is RocketMQ's way to replace a master: change `brokerRole` and restart.
 */
export async function openAsMaster(
  { settings, platform, logger, openState }: OpenOptions,
  open: () => Promise<WritableStore>
): Promise<WritableStore> {
  try {
    return await open()
  } catch (error) {
    if (!(error instanceof RaftStartError && error.reason === 'ofSlave')) throw error
  }
  const { selfId, peers, rootDirectory: directory, brokerName } = settings
  const self = peers.find(({ id }) => id === selfId)!
  const raftAddress = `${self.host}:${self.port}`
  await promoteSlave({ platform, logger, directory, selfId, raftAddress, openState })
  logger.warn(
    'LMQ3032: This slave is the master now. Messages that only the old master has are missing: start that one as a slave, with an empty directory',
    { brokerName }
  )
  return await open()
}
