import type { FaultKind, Plan } from '../plan.ts'
import type { Cause } from './causes.ts'
import type { Availability } from './checker.ts'

const KINDS_OF: Partial<Record<Cause, readonly FaultKind[]>> = {
  diskFault: [
    'diskFull',
    'smallDisk',
    'foreignFile',
    'nearlyFull',
    'failWrite',
    'failSync',
    'failState'
  ],
  damage: [
    ...(['bitRot', 'rotAtStart', 'hardCase', 'wipe', 'powerLoss', 'powerLossAll'] as const),
    ...(['failWrite', 'failSync', 'failRead', 'killInElection', 'powerLossInMove'] as const)
  ],
  clockFault: ['clockJump', 'clocksJump'],
  shortRetention: ['trim'],
  bucketFault: ['bucket']
}

/** Declares the causes that the faults of a plan are, for the whole run. */
export function declareFaults(availability: Availability, { faults }: Plan): void {
  // Each run with a fault also has lasting ones.
  if (faults.size > 0) availability.begin('disturbance')
  for (const [cause, kinds] of Object.entries(KINDS_OF))
    if (kinds.some(kind => faults.has(kind))) availability.begin(cause as Cause)
}
