export { Account, type AccountOptions, type Decision } from './account.ts'
export { type Attempt, auditingOf, shortened } from './audit/describe.ts'
export {
  AUDIT_STREAMS,
  type AuditCopies,
  type AuditFiles,
  type AuditStream,
  AuditTrail
} from './audit/trail.ts'
export { AuthError } from './error.ts'
export { AccessGate } from './gate.ts'
export type { Accounts } from './gateOptions.ts'
export {
  checkedAcl,
  isSameUser,
  parseUser,
  subjectOf,
  type User,
  userInfo,
  usernameOf
} from './model.ts'
export { needsOf } from './needs.ts'
export { OperatorsGate, type Verdict } from './operatorsGate.ts'
export { mayUseMessage, mayUseOwned, ownsMessage } from './ownership.ts'
export { PasswordGuesses } from './passwordGuesses.ts'
export { allowsBackups, compilePolicies, type Policies } from './policies.ts'
export type { SecretVerifier } from './proof.ts'
export * from './protocolRules.ts'
export { rejectionTexts4, rejectionTexts5 } from './rejectionTexts.ts'
export { consumerNeeds, groupNeed, redeliveryNeeds, topicNeed } from './resources.ts'
export { brokerRules, nameServerRules, proxyRules, type Rules } from './rules.ts'
export * from './sampleSecrets.ts'
