import type { LogCodes } from './logCode.ts'

/** LMQ8xxx: the console and the migration. */
export const toolsCodes: LogCodes = {
  LMQ8001: {
    level: 'warn',
    summary: 'A live migration could not replicate the log of the RocketMQ master.',
    remedy:
      'It retries every second. Read `reason`, and check that the master is running, that its ports are reachable, and that `innerClientAuthenticationCredentials` is one of its admin accounts.'
  },
  LMQ8002: {
    level: 'warn',
    summary: 'A live migration could not restore or retire the settings of the RocketMQ brokers.',
    remedy:
      'It retries every second. Check that all brokers in `rocketmqMaster` are running and reachable.'
  },
  LMQ8003: {
    level: 'warn',
    summary:
      "A live migration could not remove a renamed RocketMQ broker's old name from a name server.",
    remedy:
      'No action is needed if that name server is down. Otherwise check its routes, and restart it if it still lists the old broker.'
  },
  LMQ8004: {
    level: 'warn',
    summary:
      "The cutover of a live migration was aborted, and the RocketMQ master's settings were restored.",
    remedy:
      'The master keeps serving clients. Fix the cause that the command reported, and run the cutover again.'
  },
  LMQ8005: {
    level: 'warn',
    summary:
      "A topic was recreated while the RocketMQ master was a follower. The master still serves the deleted topic's messages at some offsets, so the copy has those too.",
    remedy:
      'RocketMQ’s consumers cannot read the newer messages at these offsets either. To copy them, let the DLedger member lead that led when the topic was deleted, and start the new group with empty directories.'
  },
  LMQ8006: {
    level: 'warn',
    summary: 'A verification, cutover or rollback of a live migration failed.',
    remedy: 'Read `reason`, which `mqadmin migrate` has printed too. Then run the step again.'
  },
  LMQ8101: {
    level: 'warn',
    summary: 'A console login failed because the name or password was wrong.',
    remedy:
      'No action is needed unless it repeats. Then check whether someone is guessing passwords.'
  },
  LMQ8102: {
    level: 'warn',
    summary:
      'A console page or API request failed, usually because a broker or name server rejected it or did not respond.',
    remedy: 'Check the logged reason, and run mqadmin check.'
  },
  LMQ8103: {
    level: 'warn',
    summary: 'The console could not open its chart history, so charts are lost on restart.',
    remedy: 'Check that the directory is writable and not used by another console.'
  },
  LMQ8104: {
    level: 'warn',
    summary: 'The console could not sample the cluster, so its charts have a gap.',
    remedy: 'Check that the name servers and brokers are reachable from the console.'
  }
}
