/**
 * The gRPC service grpc.health.v1.Health. It follows the member's readiness, so that a client can leave a member that
 * has no leader, lags or is shutting down before it sends a request. The grpc-health-check package is not used because
 * it parses a .proto file on every start, which would add a tenth to the startup time.
 */
import { status as codes } from '@grpc/grpc-js';
import {
  HealthCheckRequest,
  HealthCheckResponse,
  HealthDefinition,
  HealthListResponse,
  HealthCheckResponse_ServingStatus as ServingStatus,
} from '../../../proto/gen/grpc/health.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import type { Member } from '../../member/member.ts';
import { type GrpcStatus, wireStatusOf } from '../call/errors.ts';
import { IGNORING_READER, type MessageStream, type StreamReader, withRequest } from '../call/message-stream.ts';
import { type MethodRegistry, methodPath, retaining } from '../call/registry.ts';
import type { UnaryCall } from '../call/unary-call.ts';
import { decodeMessage, encodeMessage } from '../framing/codec.ts';

/** Health calls bypass authentication, the request limits and the metrics. */
export class Health {
  readonly #services: ReadonlySet<string>;
  readonly #watchers = new Set<MessageStream>();
  #status: ServingStatus;
  #isStopped = false;

  /** `services` are full service names. The empty name, which stands for the whole member, is added to them. */
  constructor(
    methods: MethodRegistry,
    member: Pick<Member, 'isReady' | 'onReadyChange'>,
    services: readonly string[],
    heap: HeapAccount,
  ) {
    this.#services = new Set(['', ...services]);
    this.#status = statusOf(member.isReady);
    const { check, list, watch } = HealthDefinition.methods;
    methods.unary.set(methodPath(HealthDefinition, check), (call) => this.#check(call));
    methods.unary.set(methodPath(HealthDefinition, list), (call) => {
      const statuses = [...this.#services].map((service) => [service, { status: this.#status }] as const);
      call.respond(encodeMessage(HealthListResponse, { statuses: Object.fromEntries(statuses) }));
    });
    const serveWatch = withRequest((stream, request) => this.#watch(stream, request));
    methods.streams.set(methodPath(HealthDefinition, watch), retaining(serveWatch, heap));
    member.onReadyChange((isReady) => {
      if (!this.#isStopped) this.#set(statusOf(isReady));
    });
  }

  /** Reports NOT_SERVING from now on, regardless of the member's readiness. */
  stop(): void {
    this.#isStopped = true;
    this.#set(ServingStatus.NOT_SERVING);
  }

  #check(call: UnaryCall): void {
    const service = serviceIn(call.request);
    if (typeof service !== 'string') call.fail(service);
    else if (this.#services.has(service)) call.respond(encodeStatus(this.#status));
    else call.fail({ code: codes.NOT_FOUND, details: `${service} is not served` });
  }

  /**
   * Serves Health.Watch. For an unknown service the stream stays open, as the gRPC health protocol requires, because
   * the service could be added later.
   */
  #watch(stream: MessageStream, request: Buffer): StreamReader {
    const service = serviceIn(request);
    if (typeof service !== 'string') stream.end(service);
    else if (!this.#services.has(service)) stream.write(encodeStatus(ServingStatus.SERVICE_UNKNOWN));
    else {
      this.#watchers.add(stream);
      stream.write(encodeStatus(this.#status));
    }
    return { ...IGNORING_READER, closed: () => this.#watchers.delete(stream) };
  }

  #set(status: ServingStatus): void {
    this.#status = status;
    for (const watcher of this.#watchers) watcher.write(encodeStatus(status));
  }
}

/** Returns the service that a request names, or the error status for a malformed request. */
function serviceIn(request: Buffer): string | GrpcStatus {
  try {
    return decodeMessage(HealthCheckRequest, request).service;
  } catch (error) {
    return wireStatusOf(error);
  }
}

function encodeStatus(status: ServingStatus): Buffer {
  return encodeMessage(HealthCheckResponse, { status });
}

function statusOf(isReady: boolean): ServingStatus {
  return isReady ? ServingStatus.SERVING : ServingStatus.NOT_SERVING;
}
