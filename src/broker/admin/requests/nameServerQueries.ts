/** Applies this group's users and policies to the requests that name servers have received. */
import { nameServerRules } from '../../../access/index.ts'
import {
  AccessQuery,
  RequestCode,
  ResponseCode,
  response,
  responseTo,
  senderOf
} from '../../../protocol/index.ts'
import type { HandlerResult } from '../../core/caller.ts'
import type { Feature } from '../../core/feature.ts'
import type { MemberContext } from '../context.ts'
import { queriedRequest } from './access.ts'

/** Responds to CHECK_ACCESS on the connections that this broker has opened to name servers. */
export function nameServerQueries(broker: MemberContext): Feature {
  const { client, config, gate, clusterMetadata, sites } = broker
  const code = RequestCode.CHECK_ACCESS
  return {
    open() {
      client.onRequest(code, async ({ body }, { remoteAddress }) => {
        const hasCurrentUsers =
          broker.term.isActive && !clusterMetadata.isJoining && !sites.restored.isOutdated
        const isNameServer = config.settings.nameServers.includes(remoteAddress)
        // A broker that authenticates nobody would open the name server to everybody.
        if (!gate.knowsUsers || !hasCurrentUsers || !isNameServer)
          return response(ResponseCode.SERVICE_NOT_AVAILABLE, 'this broker cannot check accounts')
        const rejection = await rejectionOf(AccessQuery.decode(body), broker)
        return responseTo(code, rejection === null ? {} : { refusal: rejection.remark ?? 'denied' })
      })
    }
  }
}

function rejectionOf(query: AccessQuery, { gate }: MemberContext): HandlerResult {
  const { request, origin, proof } = queriedRequest(query)
  return gate.throttled(request, origin, () => {
    const isOperator = gate.allows(senderOf(request, origin), gate.operating[0]!)
    const forTeams = isOperator ? undefined : nameServerRules.get(request.code)?.forTeams?.(request)
    const rules = forTeams === undefined ? nameServerRules : new Map([[request.code, forTeams]])
    return gate.rejection(request, origin, proof, rules)
  })
}
