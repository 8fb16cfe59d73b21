export { AccountChanges } from './accountChanges.ts'
export { AuthService } from './authService.ts'
export { brokerGate } from './brokerGate.ts'
export { messageRejection } from './messageAccess.ts'
