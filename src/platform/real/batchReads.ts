/**
 * Reads many ranges of the page cache with two system calls, which halves the time for each. Linux
 * completes a buffered read inside `io_submit`. Container runtimes allow that call, but not
 * io_uring; and a memory map would turn a disk's read error into a fatal SIGBUS.
 */
import process from 'node:process'
import { SPAN_PARTS_MAX } from '../files/spans.ts'
import { linuxFunction } from '../process/systemFunction.ts'

/** From Linux's `fs.h`. */
export const RWF_NOWAIT = 8
/** From `unistd.h`. The C library has no wrappers for them. */
const [IO_SETUP, IO_GETEVENTS, IO_SUBMIT] = process.arch === 'x64' ? [206, 208, 209] : [0, 4, 2]
/** Offsets in `struct iocb` and `struct io_event` of `aio_abi.h`, and their sizes. */
const Iocb = { flags: 12, descriptor: 20, buffer: 24, length: 32, position: 40, size: 64 } as const
const Event = { result: 16, size: 32 } as const
const POINTER_BYTES = 8
/** The control memory has the `iocb`s, pointers to them, the events, and the context's id. */
const POINTERS_AT = SPAN_PARTS_MAX * Iocb.size
const EVENTS_AT = POINTERS_AT + SPAN_PARTS_MAX * POINTER_BYTES
const CONTEXT_AT = EVENTS_AT + SPAN_PARTS_MAX * Event.size

/** The declaration has all six arguments, because the C library always reads them. */
const SYSCALL = 'long syscall(long, long, long, long, long, long, long)'
type Syscall = (...values: number[]) => number

export class BatchReads {
  readonly #syscall: Syscall
  readonly #target: Buffer
  readonly #targetAddress: number
  readonly #control = new DataView(new ArrayBuffer(CONTEXT_AT + POINTER_BYTES))
  readonly #address: number
  /** 0 if the kernel provides none, or after an error. */
  #context: number
  #count = 0
  #bytes = 0

  private constructor(syscall: Syscall, target: Buffer, addressOf: (memory: unknown) => bigint) {
    this.#syscall = syscall
    this.#target = target
    this.#targetAddress = Number(addressOf(target))
    this.#address = Number(addressOf(this.#control.buffer))
    for (let i = 0; i < SPAN_PARTS_MAX; i++) {
      this.#control.setUint32(i * Iocb.size + Iocb.flags, RWF_NOWAIT, true)
      this.#setUint64(POINTERS_AT + i * POINTER_BYTES, this.#address + i * Iocb.size)
    }
    syscall(IO_SETUP, SPAN_PARTS_MAX, this.#address + CONTEXT_AT, 0, 0, 0, 0)
    this.#context = Number(this.#control.getBigUint64(CONTEXT_AT, true))
  }

  /** Resolves to null where the system has no such calls. `target` receives each batch. */
  static async open(target: Buffer): Promise<BatchReads | null> {
    const syscall = await linuxFunction<Syscall>(SYSCALL)
    if (syscall === null) return null
    const reads = new BatchReads(syscall, target, (await import('koffi')).default.address)
    return reads.#context === 0 ? null : reads
  }

  /** Adds one of up to `SPAN_PARTS_MAX` ranges. It follows the previous one in the target. */
  add(descriptor: number, length: number, position: number): void {
    const at = this.#count++ * Iocb.size
    this.#control.setUint32(at + Iocb.descriptor, descriptor, true)
    this.#setUint64(at + Iocb.buffer, this.#targetAddress + this.#bytes)
    this.#control.setUint32(at + Iocb.length, length, true)
    this.#setUint64(at + Iocb.position, position)
    this.#bytes += length
  }

  /** Reads the added ranges. Returns false unless all are cached, and fit into the target. */
  submit(): boolean {
    const count = this.#count
    let missingBytes = this.#bytes
    this.#count = 0
    this.#bytes = 0
    const context = this.#context
    if (context === 0 || missingBytes > this.#target.length) return false
    const started = this.#syscall(IO_SUBMIT, context, count, this.#address + POINTERS_AT, 0, 0, 0)
    if (started <= 0) return false
    const events = this.#address + EVENTS_AT
    if (this.#syscall(IO_GETEVENTS, context, started, started, events, 0, 0) !== started) {
      // The remaining events would count for the next batch.
      this.#context = 0
      return false
    }
    for (let i = 0; i < started; i++)
      missingBytes -= this.#control.getInt32(EVENTS_AT + i * Event.size + Event.result, true)
    return missingBytes === 0
  }

  #setUint64(at: number, value: number): void {
    this.#control.setUint32(at, value, true)
    this.#control.setUint32(at + 4, value / 2 ** 32, true)
  }
}
