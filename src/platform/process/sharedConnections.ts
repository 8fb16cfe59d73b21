import type net from 'node:net'
import { ConnectionRecord, RECORD_BYTES } from '../sockets/connectionRecord.ts'
import type { ReceiveBuffer } from '../sockets/receiveBuffer.ts'
import { loadStreamPositions } from '../sockets/streamPositions.ts'
import type { Supervisor } from './supervision.ts'
import { type SystemCall, systemFunction } from './systemFunction.ts'

/**
 * Gives the supervisor a copy of the socket until it closes. Returns null if that fails, and
 * without a `receiver`, for which it keeps no record.
 */
export type ShareConnection = (
  socket: net.Socket,
  receiver: ReceiveBuffer | null
) => ConnectionRecord | null

/** The memory grows in these steps, up to one record for each connection. */
const MAPPING_BYTES = 32 * RECORD_BYTES
/** Linux: memfd_create(2), mmap(2). */
const MFD_CLOEXEC = 1
const PROT_READ_WRITE = 3
const MAP_SHARED = 1
const MAP_FAILED = -1

let loading: Promise<ShareConnection | null> | undefined

/** Resolves to null if the system cannot share connections. A crash then resets them. */
export function prepareSharedConnections(supervisor: Supervisor): Promise<ShareConnection | null> {
  loading ??= load(supervisor)
  return loading
}

async function load(supervisor: Supervisor): Promise<ShareConnection | null> {
  const positionsOf = await loadStreamPositions()
  const create = await systemFunction<SystemCall>('int memfd_create(const char *name, int flags)')
  const resize = await systemFunction<SystemCall>('int ftruncate(int fd, long bytes)')
  const map = await systemFunction<SystemCall>(
    'intptr_t mmap(void *at, size_t bytes, int protection, int flags, int fd, long offset)'
  )
  const fd = create?.('connections', MFD_CLOEXEC) ?? -1
  if (fd < 0 || positionsOf === null || resize === null || map === null) return null
  const { default: koffi } = await import('koffi')
  supervisor.send({ type: 'records', path: `/proc/${process.pid}/fd/${fd}` })
  const free: { position: number; memory: Buffer }[] = []
  let fileBytes = 0
  let lastId = 0
  const grow = (): void => {
    if (resize(fd, fileBytes + MAPPING_BYTES) !== 0) return
    const address = map(null, MAPPING_BYTES, PROT_READ_WRITE, MAP_SHARED, fd, fileBytes)
    if (address === MAP_FAILED) return
    const mapping = koffi.view(BigInt(address), MAPPING_BYTES)
    for (let at = 0; at < MAPPING_BYTES; at += RECORD_BYTES)
      free.push({ position: fileBytes + at, memory: Buffer.from(mapping, at, RECORD_BYTES) })
    fileBytes += MAPPING_BYTES
  }
  const sendCopy = (socket: net.Socket, id: number, position: number | null): void => {
    supervisor.send({ type: 'shared', id, position }, socket)
    socket.once('close', () => supervisor.send({ type: 'unshared', id }))
  }
  return (socket, receiver) => {
    const positions = positionsOf(socket)
    if (positions === null) return null
    if (receiver === null) {
      sendCopy(socket, ++lastId, null)
      return null
    }
    if (free.length === 0) grow()
    const space = free.pop()
    if (space === undefined) return null
    const id = ++lastId
    const record = new ConnectionRecord(space.memory, id, positions, receiver)
    socket.once('close', () => {
      record.close()
      free.push(space)
    })
    sendCopy(socket, id, space.position)
    return record
  }
}
