import type { Balance } from '../protocol/index.ts'

/**
 * Returns why a step would lose messages; null if it balances. The target may have more pending
 * ones than the source, which become duplicates.
 */
export function imbalanceOf({ source, target }: Balance): string | null {
  for (const [side, { accepted, done, pending }] of Object.entries({ source, target }))
    if (accepted !== done + pending)
      return `the ${side} has accepted ${accepted}, but ${done} are done and ${pending} pending`
  if (target.pending >= source.pending) return null
  return `${source.pending} are pending, but the target has only ${target.pending}`
}

export function assertBalanced(balances: readonly Balance[]): void {
  for (const balance of balances) {
    const text = imbalanceOf(balance)
    if (text !== null) throw new Error(`the ${balance.kind} do not balance: ${text}`)
  }
}
