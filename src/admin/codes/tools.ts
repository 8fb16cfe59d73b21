import type { LogCodes } from './logCode.ts'

/** LMQ8xxx: the console and the migration. */
export const toolsCodes: LogCodes = {
  LMQ8001: {
    level: 'warn',
    summary: 'A live migration could not replicate the log of the RocketMQ master.',
    remedy:
      'It retries every second. Read `reason`, and check that the master is running and that its ports are reachable.'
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
  }
}
