import { LogOnce } from '../platform/index.ts'
import {
  ConfigError,
  passwordDigests,
  previousPasswordAt,
  ResponseCode,
  response,
  responseTo
} from '../protocol/index.ts'
import type { NameServerContext, NameServerHandlers } from './context.ts'

export function configHandlers(context: NameServerContext): NameServerHandlers {
  const { config, log } = context
  const ignoredKeys = new LogOnce(UNKNOWN_KEYS_MAX)

  return {
    async UPDATE_NAMESRV_CONFIG(request) {
      if (request.body === null) return response(ResponseCode.SUCCESS)
      const entries = request.decodeBody()
      const rejected = config.forbiddenKey(entries)
      if (rejected !== null) {
        log.warn('LMQ7019: Configuration change rejected', { key: rejected })
        return response(ResponseCode.NO_PERMISSION, 'Can not update config in black list.')
      }
      let remarks: string[]
      try {
        const { unknownKeys, keysWithoutEffect, keysAtStart } = config.update(entries)
        remarks = [
          ...keysAtStart.map(key => `${key}: takes effect after a restart`),
          ...keysWithoutEffect.map(key => `${key}: no effect in this name server`),
          ...unknownKeys.map(key => `${key}: unknown setting`)
        ]
        for (const key of unknownKeys.slice(0, UNKNOWN_KEYS_MAX).map(key => key.slice(0, 100)))
          if (ignoredKeys.isFirst(key))
            log.warn('LMQ7020: Unknown configuration key ignored', { key })
      } catch (error) {
        if (!(error instanceof ConfigError)) throw error
        return response(ResponseCode.SYSTEM_ERROR, error.message)
      }
      await context.saveConfig()
      log.info('Configuration changed', { keys: [...entries.keys()].slice(0, 20).join(',') })
      return response(ResponseCode.SUCCESS, remarks.length === 0 ? null : remarks.join('\n'))
    },

    GET_PASSWORD_DIGESTS(request) {
      const { username } = request.header
      const user = config.users.findLast(each => each.username === username)
      const digests = passwordDigests(
        username,
        user?.password,
        previousPasswordAt(user, context.wallMs())
      )
      return responseTo(request, { digests: digests.join() })
    },

    GET_NAMESRV_CONFIG: request => responseTo(request, {}, new Map(config.shownEntries()))
  }
}

const UNKNOWN_KEYS_MAX = 100
