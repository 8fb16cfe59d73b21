import { systemFunction } from '../process/systemFunction.ts'

/**
 * SOL_SOCKET and SO_LINGER of systems whose accepted sockets inherit the option from the listening
 * one.
 */
const OPTION: Readonly<Partial<Record<NodeJS.Platform, { level: number; name: number }>>> = {
  linux: { level: 1, name: 13 },
  darwin: { level: 0xffff, name: 0x80 }
}

type SetSockOpt = (fd: number, level: number, name: number, value: Buffer, bytes: number) => number

const SET_SOCK_OPT =
  'int setsockopt(int fd, int level, int name, const void *value, uint32_t bytes)'

/**
 * Makes the kernel reset connections when this process dies, instead of closing them gracefully. A
 * 4.9 client fails pending calls immediately after a reset; otherwise it waits for each call's
 * timeout, 3 s for a send. Node.js cannot set the option itself. Resolves to a function that sets
 * it for a connection, or for those that a listening server will accept.
 */
export async function prepareLingerReset(): Promise<(owner: object) => void> {
  const option = OPTION[process.platform]
  const setSockOpt = option === undefined ? null : await systemFunction<SetSockOpt>(SET_SOCK_OPT)
  if (option === undefined || setSockOpt === null) return () => {}
  // struct linger { int l_onoff = 1; int l_linger = 0; }
  const value = Buffer.alloc(8)
  value.writeInt32LE(1, 0)
  return owner => {
    const { _handle: handle } = owner as { _handle?: { fd?: number } | null }
    if (handle?.fd === undefined || handle.fd < 0) return
    setSockOpt(handle.fd, option.level, option.name, value, value.length)
  }
}
