export { WorkerService } from './workerService.ts'
