/** Rejects client calls on every transport until a startup task is complete. */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import type { Clock } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Member } from '../../member/member.ts';
import { wireStatusOf } from './errors.ts';
import { IGNORING_READER } from './message-stream.ts';
import { type MethodRegistry, methodPath } from './registry.ts';
import type { ServeUnary, UnaryCall } from './unary-call.ts';

export interface StartGate {
  /** Whether calls are served. Once true, it stays true. */
  readonly isOpen: boolean;
  readonly opened: Promise<void>;
  /** The error detail for rejected calls. */
  readonly reason: string;
}

type Readiness = Pick<Member, 'isReady' | 'onReadyChange'>;

const LOGIN_PATH = methodPath(AuthDefinition, AuthDefinition.methods.authenticate);
const LOGIN_WAIT_MS = 3_000;
const WAITING_LOGINS_MAX = 1_000;
const WAITING_LOGIN_BYTES_MAX = 16 * 1024;

/** Makes the methods registered so far fail while `gate` is closed. The error is NO_LEADER, which clients retry. */
export function gateMethods({ unary, streams }: MethodRegistry, gate: StartGate, clock: Clock): void {
  const status = () => wireStatusOf(new QuorateError('NO_LEADER', gate.reason));
  for (const [path, serve] of unary) unary.set(path, (call) => (gate.isOpen ? serve(call) : call.fail(status())));
  const login = unary.get(LOGIN_PATH);
  if (login !== undefined) unary.set(LOGIN_PATH, delayedUntilOpen(login, gate, clock));
  for (const [path, serve] of streams) {
    streams.set(path, (stream) => {
      if (gate.isOpen) return serve(stream);
      stream.end(status());
      return IGNORING_READER;
    });
  }
}

/** Delays a login until `gate` opens, for at most LOGIN_WAIT_MS, because clients retry a login only a few times. */
function delayedUntilOpen(serve: ServeUnary, gate: StartGate, clock: Clock): ServeUnary {
  const waiting = new Set<UnaryCall>();
  const release = (call: UnaryCall): void => {
    if (waiting.delete(call)) serve(call);
  };
  void gate.opened.then(() => waiting.forEach(release));
  return (call) => {
    const hasRoom = waiting.size < WAITING_LOGINS_MAX && call.request.length <= WAITING_LOGIN_BYTES_MAX;
    if (gate.isOpen || !hasRoom) return serve(call);
    waiting.add(call);
    const timer = clock.setTimer(() => release(call), LOGIN_WAIT_MS);
    call.onClosed(() => {
      timer.cancel();
      waiting.delete(call);
    });
  };
}

/** Returns a readiness that follows `member`, but is false while `gate` is closed. */
export function gateReadiness(member: Readiness, gate: StartGate): Readiness {
  return {
    get isReady() {
      return gate.isOpen && member.isReady;
    },
    onReadyChange(listener) {
      member.onReadyChange((isReady) => listener(gate.isOpen && isReady));
      void gate.opened.then(() => listener(member.isReady));
    },
  };
}
