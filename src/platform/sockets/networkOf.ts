/**
 * An IPv6 address is reduced to its network prefix of this many groups, because each host has a
 * whole network.
 */
const NETWORK_GROUPS = 4

/** Returns an IPv4 address unchanged, or the first half of an IPv6 address. */
export function networkOf(input: string): string {
  // Dual-stack sockets report IPv4 addresses as IPv4-mapped IPv6 addresses.
  const address = input.replace(/^::ffff:(?=\d+\.)/i, '')
  if (!address.includes(':')) return address
  const [head = [], tail = []] = address.split('::').map(part => part.split(':'))
  const zeros = new Array<string>(Math.max(0, 8 - head.length - tail.length)).fill('0')
  return [...head, ...zeros, ...tail].slice(0, NETWORK_GROUPS).join(':')
}
