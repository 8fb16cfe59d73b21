import type { Handler } from '../../core/handler.ts'
import type { ConsumeContext } from '../context.ts'
import { PermitService } from './permitService.ts'
import { ReportService } from './reportService.ts'

type Needs = Pick<ConsumeContext, 'platform' | 'store' | 'groups' | 'limits' | 'gate'>

/** Keeps rate limits and the reports of handlers, in memory, while this node leads. */
export class WorkerService {
  readonly reports: ReportService
  readonly #permits: PermitService

  constructor(broker: Needs) {
    this.reports = new ReportService(broker)
    this.#permits = new PermitService(broker)
  }

  handlers(): Handler<ConsumeContext>[] {
    return [this.#permits.handler, ...this.reports.handlers()]
  }

  start(): void {
    this.reports.start()
    this.#permits.start()
  }

  stop(): void {
    this.reports.stop()
    this.#permits.stop()
  }
}
