const ACKNOWLEDGED = 1
const READ = 2

/** Compares the acknowledged messages with those that are read. Each has its number as its flag. */
export class Tally {
  acknowledged = 0
  /** Sends that have ended with an error. Their messages may be stored or not. */
  failed = 0
  duplicates = 0
  #numbers = 0
  #readBack = 0
  /** `ACKNOWLEDGED` and `READ` by the number of a message. */
  #marks = new Uint8Array(1024)

  get lost(): number {
    return this.acknowledged - this.#readBack
  }

  /** Returns the number of a new message. It is never 0, the flag of other producers' messages. */
  next(): number {
    if (++this.#numbers === this.#marks.length) {
      const larger = new Uint8Array(2 * this.#marks.length)
      larger.set(this.#marks)
      this.#marks = larger
    }
    return this.#numbers
  }

  acknowledge(number: number): void {
    this.#marks[number] = ACKNOWLEDGED
    this.acknowledged++
  }

  read(number: number): void {
    if (number < 1 || number > this.#numbers) return
    if (this.#marks[number] === READ) this.duplicates++
    if (this.#marks[number] === ACKNOWLEDGED) this.#readBack++
    this.#marks[number] = READ
  }
}
