export { type Lag, type MessageState, noLag, type Reset, type Span } from './mode.ts'
export { DeliveryModes } from './modes.ts'
export { PopService } from './popService.ts'
export { endingBatches, isPassed } from './queueProgress.ts'
