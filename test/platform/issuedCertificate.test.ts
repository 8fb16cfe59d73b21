// tier: default
import 'reflect-metadata'
import { X509Certificate } from 'node:crypto'
import * as x509 from '@peculiar/x509'
import t from 'tap'
import { issueCertificate, makeAuthority } from '../../src/platform/index.ts'

const DAY_MS = 86_400_000

// https://support.apple.com/103769
t.test("a server's certificate meets Apple's requirements", async t => {
  const authority = await makeAuthority('servers')
  const issued = await issueCertificate(authority, 'LedgerMQ', ['mq.example', '10.0.0.11'])
  const { validFrom, validTo, subjectAltName, keyUsage } = new X509Certificate(issued.cert)
  t.ok(Date.parse(validTo) - Date.parse(validFrom) <= 825 * DAY_MS, 'at most 825 days')
  t.ok(Date.parse(validTo) - Date.now() > 820 * DAY_MS)
  t.equal(subjectAltName, 'DNS:mq.example, IP Address:10.0.0.11')
  t.strictSame(keyUsage, [x509.ExtendedKeyUsage.serverAuth])
  for (const { cert } of [authority, issued]) {
    t.ok(new X509Certificate(cert).publicKey.asymmetricKeyDetails!.modulusLength! >= 2048)
    t.equal(new x509.X509Certificate(cert).signatureAlgorithm.hash.name, 'SHA-256')
  }
})
