/**
 * grpc.health.v1: whether this member serves. Follows the member's readiness, so that a client leaves a member without
 * a leader or about to stop before it has sent a request. Served here, because the library for it reads a .proto file at
 * each start, which takes a tenth of that.
 */
import { type Server, type ServerWritableStream, status as codes } from '@grpc/grpc-js';
import {
  type HealthCheckRequest,
  type HealthCheckResponse,
  HealthCheckResponse_ServingStatus as ServingStatus,
  type HealthServer,
  HealthService,
} from '@quorate/proto/grpc/health.js';
import type { Member } from '../../member/member.js';

type Watch = ServerWritableStream<HealthCheckRequest, HealthCheckResponse>;

export class Health {
  readonly #services: ReadonlySet<string>;
  readonly #watches = new Set<Watch>();
  #status: ServingStatus;
  #isStopped = false;

  /** `services` are full names; the empty name, which means the whole member, is added. */
  constructor(server: Server, member: Pick<Member, 'isReady' | 'onReadyChange'>, services: readonly string[]) {
    this.#services = new Set(['', ...services]);
    this.#status = statusOf(member.isReady);
    const calls: HealthServer = {
      check: ({ request: { service } }, answer) => {
        if (this.#services.has(service)) answer(null, { status: this.#status });
        else answer({ code: codes.NOT_FOUND, details: `${service} is not served` });
      },
      watch: (watch) => this.#watch(watch),
      list: (_, answer) => {
        const statuses = [...this.#services].map((service) => [service, { status: this.#status }] as const);
        answer(null, { statuses: Object.fromEntries(statuses) });
      },
    };
    server.addService(HealthService, calls);
    member.onReadyChange((isReady) => {
      if (!this.#isStopped) this.#set(statusOf(isReady));
    });
  }

  /** NOT_SERVING from now on, whatever the member says. */
  stop(): void {
    this.#isStopped = true;
    this.#set(ServingStatus.NOT_SERVING);
  }

  /** Of an unknown service the watch stays open as well: it could come. Here none does. */
  #watch(watch: Watch): void {
    if (!this.#services.has(watch.request.service)) {
      watch.write({ status: ServingStatus.SERVICE_UNKNOWN });
      return;
    }
    this.#watches.add(watch);
    watch.on('cancelled', () => this.#watches.delete(watch));
    watch.write({ status: this.#status });
  }

  #set(status: ServingStatus): void {
    this.#status = status;
    for (const watch of this.#watches) watch.write({ status });
  }
}

function statusOf(isReady: boolean): ServingStatus {
  return isReady ? ServingStatus.SERVING : ServingStatus.NOT_SERVING;
}
