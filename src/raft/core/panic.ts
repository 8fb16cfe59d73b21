/**
 * Throws for a broken internal invariant: the node must stop, because its state cannot be trusted.
 * Never used for input from a peer.
 */
export function panic(text: string): never {
  throw new Error(`raft core: ${text}`)
}
