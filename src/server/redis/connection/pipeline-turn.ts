import { StoreError } from '../../../platform/contracts/errors.ts';
import { commandsDemand } from '../../serving/admission/demand.ts';
import type { Permit } from '../../serving/admission/work.ts';
import type { Service } from '../../serving/service.ts';
import type { KeyQueue } from '../keys/key-queue.ts';

/** The connection, as far as admission needs it. */
interface Pipeline {
  bucket(): string;
  /** How long its last command had waited in the socket. */
  unseenMs(): number;
  hasUnparsed(): boolean;
  isClientClosed(): boolean;
}

/**
 * Asks for the admission of a connection's commands. A pipeline can be rejected only here, while none of its commands has
 * begun: those that are parsed get the error, and the rest asks again. Once it is admitted, its commands take their own
 * seats.
 */
export class PipelineTurn {
  /** `needed`: a request has begun, and asks for admission once the commands of the current read are in the queue. */
  private state: 'needed' | 'awaited' | 'admitted' = 'admitted';

  constructor(
    private readonly service: Service,
    private readonly queue: KeyQueue,
    private readonly pipeline: Pipeline,
  ) {}

  /** Commands such as `PING` get their replies while the connection waits. It keeps its place for the next ones. */
  onRequestBegun(): void {
    if (this.state === 'admitted') this.state = 'needed';
  }

  /** Begins the commands of the queue, now or once they are admitted. */
  begin(): void {
    if (this.state === 'needed') this.ask();
    else if (this.state === 'admitted') this.queue.begin();
  }

  private ask(): void {
    const { service, pipeline } = this;
    this.state = 'awaited';
    try {
      service.makeRoom();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return this.reject(error);
    }
    const demand = commandsDemand(pipeline.bucket(), this.queue.waitingKeys);
    const permit = service.admission.tryAdmit(demand);
    if (permit !== undefined) return this.admit(permit);
    service.admission.queueRequest(demand, {
      timeoutMs: () => undefined,
      defaultTimeoutMs: service.options.limits.requestTimeoutMs,
      unseenMs: pipeline.unseenMs(),
      isClientClosed: pipeline.isClientClosed,
      start: (given) => this.admit(given),
      reject: (error) => this.reject(error),
    });
  }

  private admit(permit: Permit): void {
    this.state = 'admitted';
    permit.release();
    this.begin();
  }

  private reject(error: StoreError): void {
    this.state = 'admitted';
    this.queue.reject(error);
    this.begin();
    // The rest of the pipeline has not been admitted either.
    if (this.pipeline.hasUnparsed()) this.state = 'needed';
  }
}
