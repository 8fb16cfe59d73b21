/** Shows why the console cannot use a server, with the remedies for the console. */
import { html } from 'hono/html'
import { z } from 'zod'
import type { Diagnosis, Need } from '../admin/index.ts'
import { isText, type Text, type Translate } from './texts/texts.ts'

const REMEDIES: Readonly<Record<Need, Text>> = {
  server: 'Start the server, or check its address and the network.',
  tls: 'Restart the console with -Dtls.enable=true -Dtls.client.authServer=false in JAVA_OPT_EXT, which accepts the generated certificate of that server.',
  authority:
    'Restart the console with -Dtls.enable=true -Dtls.test.mode.enable=false -Dtls.client.authServer=true -Dtls.client.trustCertPath=FILE in JAVA_OPT_EXT. FILE has the authority of that certificate.',
  plaintext:
    'Give the server a certificate and another tls.server.mode, or turn off TLS on the page "Name servers".',
  clientCertificate:
    'Restart the console with a certificate that the server trusts: -Dtls.test.mode.enable=false -Dtls.client.certPath=FILE -Dtls.client.keyPath=FILE in JAVA_OPT_EXT.',
  serverCertificate:
    'Restart the server with tls.test.mode.enable=false, tls.server.keyPath and tls.server.certPath. To accept any certificate instead, restart the console with -Dtls.client.authServer=false in JAVA_OPT_EXT.',
  serverName:
    'Use a name that the certificate has, which for a broker is its brokerIP1. For a private authority, restart the console with -Dtls.client.trustCertPath=FILE in JAVA_OPT_EXT.',
  renewal:
    "Check this machine's clock, then replace the server's file tls.server.certPath, or its authority.",
  account:
    'Set rocketmq.config.accessKey and rocketmq.config.secretKey in the file of the console to a super user of the brokers, and restart it.',
  permission:
    "Grant the permission, or make the console's account, rocketmq.config.accessKey, a super user."
}

export const FAILED_STATES = ['unreachable', 'untrusted', 'denied'] as const

export const failureResponse = z.object({
  state: z
    .enum(['up', ...FAILED_STATES])
    .describe("untrusted: TLS fails. denied: it rejects the console's account"),
  problem: z.string().describe('reason or progress, if it is known; else empty'),
  remedy: z.string().describe('what to do about a failed request; else empty')
})
export type Failure = z.output<typeof failureResponse>

export const NO_FAILURE: Failure = { state: 'up', problem: '', remedy: '' }

export function failureOf({ kind, text, needs: [need] }: Diagnosis): Failure {
  return { state: kind ?? 'unreachable', problem: text, remedy: need ? REMEDIES[need] : '' }
}

/** Returns the problem, then the remedy in the viewer's language. */
export function failureText(
  { problem, remedy }: Omit<Failure, 'state'>,
  translate: Translate
): string {
  return isText(remedy) ? `${problem.replace(/\.$/, '')}. ${translate(remedy)}` : problem
}

export function stateCell(failure: Failure, translate: Translate): ReturnType<typeof html> {
  if (failure.state === 'up') return html`<strong class="good">${translate('up')}</strong>`
  return html`<strong class="bad">${translate(failure.state)}</strong><small>${failureText(failure, translate)}</small>`
}
