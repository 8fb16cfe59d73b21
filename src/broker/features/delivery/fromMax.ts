/**
 * Whether a group without an offset begins at the end. With `ifTrimmed`, it does so only in a queue
 * that has lost its first message.
 */
export type FromMax = boolean | 'ifTrimmed'
