import {
  checkCertificate,
  issueCertificate,
  type KeyAndCertificate,
  makeAuthority,
  readPem,
  reasonOf
} from '../../platform/index.ts'
import { CommandError } from '../cli/errors.ts'
import type { Draft } from './draft.ts'
import type { Machine } from './layout.ts'
import type { InitRequest } from './request.ts'

/** The authorities that clients trust. */
export const TRUSTED = 'clients-ca.pem'
/** A company's certificate and key, without their endings. */
const COMPANY = 'authorities/company'

/** Adds the authorities and the machines' certificates to a draft. */
export class Certificates {
  readonly #draft: Draft
  readonly #isNewCluster: boolean

  constructor(draft: Draft, isNewCluster: boolean) {
    this.#draft = draft
    this.#isNewCluster = isNewCluster
  }

  /** Provides what the servers' certificates come from: a company's files, or an authority. */
  async prepare(company: NonNullable<InitRequest['company']> | null): Promise<void> {
    const draft = this.#draft
    if (company !== null) {
      const read = (path: string): Promise<string> => readPem(draft.disk, path)
      await draft.putPair(COMPANY, { key: await read(company.key), cert: await read(company.cert) })
      const trusted = await read(company.ca)
      if (trusted.includes('PRIVATE KEY'))
        throw new CommandError(`${company.ca} is for all clients, but has a private key: remove it`)
      // A running cluster trusts its earlier authorities: they are changed in several steps.
      if (this.#isNewCluster) await draft.put(TRUSTED, trusted)
    } else if (this.#isNewCluster) {
      const authority = await makeAuthority('servers')
      await draft.putPair('authorities/servers/ca', authority)
      await draft.put(TRUSTED, authority.cert)
    }
  }

  /** Adds the certificates that a machine lacks; with `renews`, both. */
  async addFor(
    { folder, prefix, group, id, host }: Machine,
    aliases: readonly string[],
    isNewGroup: boolean,
    renews: boolean
  ): Promise<void> {
    const draft = this.#draft
    const conf = `${folder}/conf`
    const members = `authorities/members/${group}/ca`
    if (isNewGroup && (await draft.read(`${members}.pem`)) === null)
      await draft.putPair(members, await makeAuthority(`members of ${group}`))
    const isDue = async (name: string): Promise<boolean> =>
      renews || (await draft.read(`${conf}/${name}`)) === null
    if ((await isDue(`${prefix}member.pem`)) || (await isDue(`${prefix}member.key`)))
      await draft.putPair(
        `${conf}/${prefix}member`,
        await issueCertificate(await draft.pair(members), id)
      )
    if (await isDue(`${prefix}ca.pem`))
      await draft.put(`${conf}/${prefix}ca.pem`, await draft.need(`${members}.pem`))
    // All servers of a machine present one certificate to clients.
    if (prefix !== '') return
    const hosts = [host, ...aliases].map(name => name.replace(/[[\]]/g, ''))
    if ((await isDue('server.pem')) || (await isDue('server.key')))
      await draft.putPair(`${conf}/server`, await this.#forServer(hosts))
    if (await isDue(TRUSTED)) await draft.put(`${conf}/${TRUSTED}`, await draft.need(TRUSTED))
  }

  async #forServer(hosts: readonly string[]): Promise<KeyAndCertificate> {
    const draft = this.#draft
    if ((await draft.read(`${COMPANY}.pem`)) === null)
      return await issueCertificate(await draft.pair('authorities/servers/ca'), 'LedgerMQ', hosts)
    const [pair, trusted] = [await draft.pair(COMPANY), await draft.need(TRUSTED)]
    try {
      for (const host of checkCertificate(pair, trusted, hosts))
        draft.warnings.push(
          `The certificate does not name ${host}: some clients will reject it. Under a public authority, its broker does not start.`
        )
    } catch (error) {
      const steps = this.#isNewCluster
        ? ''
        : `. To change the authority, see docs/operating/secrets.md`
      throw new CommandError(`the certificate cannot be used: ${reasonOf(error)}${steps}`, {
        cause: error
      })
    }
    return pair
  }
}
