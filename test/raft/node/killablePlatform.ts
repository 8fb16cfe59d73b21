import type {
  Clock,
  Disk,
  DiskFile,
  Listener,
  Network,
  Platform,
  Socket,
  Timer
} from '../../../src/platform/index.ts'
import { directoryBytes, MemoryBudget } from '../../../src/platform/index.ts'
import { spoiltBlocks } from '../../helpers/poisonedBlocks.ts'

const never = new Promise<never>(() => {})
/**
 * Reads of the state database end after the death too. A timer that their callers set would renew
 * itself for ever, and keep the test's process alive.
 */
const NO_TIMER: Timer = { cancel() {} }

/**
 * A platform that can die like a process at `kill -9`: sockets and listeners are closed, no timer
 * fires, and no disk operation completes. Data that the operating system had accepted stays
 * written.
 */
export class Mortal implements Platform {
  readonly clock: Clock
  readonly disk: Disk
  readonly network: Network
  readonly random: Platform['random']
  readonly host: Platform['host']
  readonly blocks: Platform['blocks'] = spoiltBlocks()
  readonly memory = new MemoryBudget('broker', 2 ** 32)
  /**
   * Called before each write and sync: waits for the result, and fails with it unless it is null.
   */
  trouble: (operation: 'write' | 'sync', path: string) => Promise<Error | null> = async () => null
  /** The size that the disk reports, as if it held only the directory asked about; null: its own. */
  diskBytes: number | null = null
  #dead = false
  readonly #sockets = new Set<Socket>()
  readonly #timers = new Set<Timer>()
  readonly #listeners = new Set<Listener>()
  readonly #files = new Set<DiskFile>()
  readonly #operations = new Set<Promise<unknown>>()

  constructor(real: Platform, bootId: string) {
    this.random = real.random
    this.host = { ...real.host, bootId: () => Promise.resolve(bootId) }
    this.clock = this.#mortalClock(real.clock)
    this.disk = this.#mortalDisk(real.disk)
    this.network = this.#mortalNetwork(real.network)
  }

  /** Resolves when the operating system has completed the submitted operations. */
  async kill(): Promise<void> {
    this.#dead = true
    for (const timer of this.#timers) timer.cancel()
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all([...this.#listeners].map(listener => listener.close()))
    await Promise.allSettled([...this.#operations])
    await Promise.all([...this.#files].map(file => file.close()))
  }

  #alive<A extends unknown[]>(callback: (...args: A) => void): (...args: A) => void {
    return (...args) => {
      if (!this.#dead) callback(...args)
    }
  }

  #guard<R>(run: () => Promise<R>): Promise<R> {
    if (this.#dead) return never
    const operation = run()
    this.#operations.add(operation)
    const settled = operation.then(
      value => {
        this.#operations.delete(operation)
        return this.#dead ? never : value
      },
      error => {
        this.#operations.delete(operation)
        if (this.#dead) return never
        throw error
      }
    )
    return settled
  }

  #mortalClock(real: Clock): Clock {
    return {
      wallMs: () => real.wallMs(),
      monotonicMs: () => real.monotonicMs(),
      after: (delayMs, callback): Timer => {
        if (this.#dead) return NO_TIMER
        const timer = real.after(delayMs, () => {
          this.#timers.delete(timer)
          callback()
        })
        this.#timers.add(timer)
        return timer
      },
      every: (periodMs, callback): Timer => {
        if (this.#dead) return NO_TIMER
        const timer = real.every(periodMs, callback)
        this.#timers.add(timer)
        return timer
      },
      atTickEnd: callback => real.atTickEnd(this.#alive(callback))
    }
  }

  #mortalDisk(real: Disk): Disk {
    const guard = this.#guard.bind(this)
    return {
      open: (path, options) =>
        guard(async () => {
          const file = await real.open(path, options)
          this.#files.add(file)
          return this.#mortalFile(file)
        }),
      makeDirectory: path => guard(() => real.makeDirectory(path)),
      list: path => guard(() => real.list(path)),
      exists: path => guard(() => real.exists(path)),
      readFile: path => guard(() => real.readFile(path)),
      writeFileAtomic: (path, data) => guard(() => real.writeFileAtomic(path, data)),
      rename: (from, to) => guard(() => real.rename(from, to)),
      remove: path => guard(() => real.remove(path)),
      syncDirectory: path => guard(() => real.syncDirectory(path)),
      space: path =>
        guard(async () => {
          const { diskBytes: totalBytes } = this
          if (totalBytes === null) return await real.space(path)
          return {
            totalBytes,
            freeBytes: Math.max(0, totalBytes - (await directoryBytes(real, path)))
          }
        }),
      identity: path => guard(() => real.identity(path))
    }
  }

  #mortalFile(file: DiskFile): DiskFile {
    const guard = this.#guard.bind(this)
    const durably = (write: () => Promise<void>): Promise<void> =>
      guard(async () => {
        const error =
          (await this.trouble('write', file.path)) ?? (await this.trouble('sync', file.path))
        if (error !== null) throw error
        await write()
      })
    return {
      path: file.path,
      read: (target, offset, length, position) =>
        guard(() => file.read(target, offset, length, position)),
      write: (buffers, position) =>
        guard(async () => {
          const error = await this.trouble('write', file.path)
          if (error !== null) throw error
          await file.write(buffers, position)
        }),
      writeNow: (bytes, position) => {
        if (!this.#dead) file.writeNow(bytes, position)
      },
      writeDurably: (buffers, position) => durably(() => file.writeDurably(buffers, position)),
      appendDurably: (buffers, position) => durably(() => file.appendDurably(buffers, position)),
      datasync: () =>
        guard(async () => {
          const error = await this.trouble('sync', file.path)
          if (error !== null) throw error
          await file.datasync()
        }),
      truncate: length => guard(() => file.truncate(length)),
      size: () => guard(() => file.size()),
      close: () => {
        this.#files.delete(file)
        return guard(() => file.close())
      }
    }
  }

  #mortalNetwork(real: Network): Network {
    return {
      hostAddresses: () => real.hostAddresses(),
      addressOf: host => real.addressOf(host),
      connect: options => this.#mortalSocket(real.connect(options)),
      listen: async (options, onConnection) => {
        const listener = await real.listen(options, socket => {
          if (this.#dead) socket.destroy()
          else onConnection(this.#mortalSocket(socket))
        })
        this.#listeners.add(listener)
        return {
          port: listener.port,
          close: () => {
            this.#listeners.delete(listener)
            return listener.close()
          }
        }
      }
    }
  }

  #mortalSocket(socket: Socket): Socket {
    if (this.#dead) socket.destroy()
    this.#sockets.add(socket)
    const alive = this.#alive.bind(this)
    return {
      get remoteAddress() {
        return socket.remoteAddress
      },
      get remotePort() {
        return socket.remotePort
      },
      get localAddress() {
        return socket.localAddress
      },
      get localPort() {
        return socket.localPort
      },
      get bufferedBytes() {
        return socket.bufferedBytes
      },
      onConnect: callback => socket.onConnect(alive(callback)),
      onData: ({ nextSpace, received }) => socket.onData({ nextSpace, received: alive(received) }),
      onDrain: callback => socket.onDrain(alive(callback)),
      onClose: callback =>
        socket.onClose(error => {
          this.#sockets.delete(socket)
          if (!this.#dead) callback(error)
        }),
      write: buffers => socket.write(buffers),
      pause: () => socket.pause(),
      resume: () => socket.resume(),
      end: () => socket.end(),
      destroy: error => socket.destroy(error)
    }
  }
}
