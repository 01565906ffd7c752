import { status } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import { InvariantError } from '../../../../common/assert.ts';
import { type ErrorCode, QuorateError } from '../../../../server/lib/quorate-error.ts';
import { toSessionFailure } from '../../../../server/rpc/session/session-failure.ts';
import { MalformedMessage } from '../../../../server/rpc/framing/codec.ts';
import {
  codeTrailer,
  detailTrailer,
  errorTrailers,
  wireErrors,
  wireStatusOf,
} from '../../../../server/rpc/call/errors.ts';

/** The released status and message of every code. Clients depend on them, so they must not change. */
const releasedStatuses: Readonly<Record<ErrorCode, readonly [code: number, text: string]>> = {
  USER_EMPTY: [3, 'etcdserver: user name is empty'],
  PERMISSION_DENIED: [7, 'etcdserver: permission denied'],
  INVALID_AUTH_TOKEN: [16, 'etcdserver: invalid auth token'],
  AUTHENTICATION_FAILED: [3, 'etcdserver: authentication failed, invalid user ID or password'],
  NO_PASSWORD_USER: [2, 'auth: authentication failed, password was given for no password user'],
  AUTH_OLD_REVISION: [3, 'etcdserver: revision of auth store is old'],
  AUTH_NOT_ENABLED: [9, 'etcdserver: authentication is not enabled'],
  ROOT_USER_NOT_FOUND: [9, 'etcdserver: root user does not exist'],
  ROOT_ROLE_NOT_GRANTED: [9, 'etcdserver: root user does not have root role'],
  USER_EXISTS: [9, 'etcdserver: user name already exists'],
  USER_NOT_FOUND: [9, 'etcdserver: user name not found'],
  ROLE_EMPTY: [3, 'etcdserver: role name is empty'],
  ROLE_EXISTS: [9, 'etcdserver: role name already exists'],
  ROLE_NOT_FOUND: [9, 'etcdserver: role name not found'],
  ROLE_NOT_GRANTED: [9, 'etcdserver: role is not granted to the user'],
  PERMISSION_NOT_GIVEN: [3, 'etcdserver: permission not given'],
  PERMISSION_NOT_GRANTED: [9, 'etcdserver: permission is not granted to the role'],
  INVALID_AUTH_MANAGEMENT: [3, 'etcdserver: invalid auth management'],
  DOWNGRADE_BAD_VERSION: [3, 'etcdserver: wrong downgrade target version format'],
  DOWNGRADE_BAD_TARGET: [3, 'etcdserver: invalid downgrade target version'],
  NO_DOWNGRADE: [9, 'etcdserver: no inflight downgrade job'],
  MEMBER_BAD_URLS: [3, 'etcdserver: given member URLs are invalid'],
  PEER_URL_EXISTS: [9, 'etcdserver: Peer URLs already exists'],
  NOT_ENOUGH_STARTED: [2, 'etcdserver: re-configuration failed due to not enough started members'],
  UNHEALTHY_CLUSTER: [14, 'etcdserver: unhealthy cluster'],
  MEMBER_NOT_LEARNER: [9, 'etcdserver: can only promote a learner member'],
  LEARNER_NOT_READY: [9, 'etcdserver: can only promote a learner member which is in sync with leader'],
  TOO_MANY_LEARNERS: [9, 'etcdserver: too many learner members in cluster'],
  NOT_LEADER: [9, 'etcdserver: not leader'],
  BAD_TRANSFEREE: [9, 'etcdserver: bad leader transferee'],
  TRANSFER_TIMEOUT: [14, 'etcdserver: request timed out, leader transfer took too long'],
  EMPTY_KEY: [3, 'etcdserver: key is not provided'],
  VALUE_PROVIDED: [3, 'etcdserver: value is provided'],
  LEASE_PROVIDED: [3, 'etcdserver: lease is provided'],
  TOO_MANY_OPS: [3, 'etcdserver: too many operations in txn request'],
  TXN_TOO_DEEP: [3, 'quorate: transaction is nested too deeply'],
  DUPLICATE_KEY: [3, 'etcdserver: duplicate key given in txn request'],
  INVALID_SORT_OPTION: [3, 'etcdserver: invalid sort option'],
  INVALID_COMPARE: [3, 'quorate: invalid compare'],
  INVALID_REVISION: [3, 'quorate: invalid revision'],
  NO_LEADER_KEY: [2, '"leader" field must be provided'],
  REQUEST_TOO_LARGE: [3, 'etcdserver: request is too large'],
  RESPONSE_TOO_LARGE: [8, 'quorate: response is too large'],
  LEASE_TTL_TOO_LARGE: [11, 'etcdserver: too large lease TTL'],
  INVALID_LEASE: [3, 'quorate: invalid lease'],
  INVALID_SESSION: [3, 'quorate: invalid session'],
  INVALID_GRANT: [3, 'quorate: invalid grant'],
  GRANT_OWNED: [9, 'quorate: the owner already holds or waits for the grant'],
  GRANT_NOT_FOUND: [5, 'quorate: no such grant'],
  TOO_MANY_GRANTS: [8, 'quorate: too many grants'],
  NOT_AN_INTEGER: [9, 'quorate: the value is not an integer'],
  INTEGER_OVERFLOW: [11, 'quorate: integer overflow'],
  OUT_OF_BOUNDS: [9, 'quorate: the sum is out of bounds'],
  QUEUE_FULL: [8, 'quorate: the queue is full'],
  INVALID_QUEUE: [3, 'quorate: the queue operation is invalid'],
  FENCED: [9, 'quorate: the fencing token is stale'],
  INVALID_SEQUENCE: [3, 'quorate: invalid sequence number'],
  INVALID_FRAME: [3, 'quorate: invalid frame'],
  UNSUPPORTED_VERSION: [9, 'quorate: unsupported protocol version'],
  UNIMPLEMENTED: [12, 'quorate: not implemented'],
  KEY_NOT_FOUND: [3, 'etcdserver: key not found'],
  LEASE_NOT_FOUND: [5, 'etcdserver: requested lease not found'],
  LEASE_EXISTS: [9, 'etcdserver: lease already exists'],
  LEASE_TOO_LARGE: [8, 'quorate: too much data is attached to one lease'],
  MEMBER_NOT_FOUND: [5, 'etcdserver: member not found'],
  TURN_LOST: [2, 'mutex: session is expired'],
  NOT_ELECTED: [2, 'election: not leader'],
  NO_ELECTED: [2, 'election: no leader'],
  TOO_MANY_WRITES: [8, 'quorate: request writes too many keys or bytes'],
  NO_SPACE: [8, 'etcdserver: mvcc: database space exceeded'],
  CORRUPT: [15, 'etcdserver: corrupt cluster'],
  TOO_MANY_ALARMS: [8, 'quorate: too many alarms'],
  COMPACTED: [11, 'etcdserver: mvcc: required revision has been compacted'],
  FUTURE_REVISION: [11, 'etcdserver: mvcc: required revision is a future revision'],
  UNKNOWN_COMMAND: [3, 'quorate: unknown command'],
  SESSION_EXPIRED: [5, 'quorate: session is expired'],
  TOO_MANY_LEASES: [8, 'quorate: too many leases'],
  TOO_MANY_SESSIONS: [8, 'quorate: too many sessions'],
  SEQUENCE_GAP: [9, 'quorate: an earlier write of the session is missing'],
  SEQUENCE_SETTLED: [9, 'quorate: the write was abandoned'],
  SESSION_WINDOW_FULL: [8, 'quorate: the session keeps too many replies'],
  REPLY_TOO_LARGE: [11, 'quorate: applied, but the reply was too large to be kept'],
  REPLY_TOO_OLD: [11, 'quorate: applied, but what the reply reads was compacted'],
  NO_LEADER: [14, 'etcdserver: no leader'],
  LEADER_CHANGED: [14, 'etcdserver: leader changed'],
  TOO_MANY_REQUESTS: [8, 'etcdserver: too many requests'],
  PROPOSAL_DROPPED: [14, 'etcdserver: request timed out, possibly due to previous leader failure'],
  STOPPED: [14, 'etcdserver: server stopped'],
  NOT_ON_LEARNER: [9, 'etcdserver: rpc not supported for learner'],
  CANCELED: [1, 'context canceled'],
  DEADLINE_EXCEEDED: [4, 'context deadline exceeded'],
  TIMEOUT: [14, 'etcdserver: request timed out'],
  OUTCOME_UNKNOWN: [14, 'etcdserver: request timed out'],
};

const isErrorCode = (code: string): code is ErrorCode => Object.hasOwn(releasedStatuses, code);

describe('the mapping of errors to gRPC statuses', () => {
  it('has an entry for every released error code, and for no other code', () => {
    expect(Object.keys(wireErrors).sort()).toEqual(Object.keys(releasedStatuses).sort());
  });

  it.each(Object.keys(releasedStatuses).filter(isErrorCode))(
    'gives error %s the same status code and message as in earlier releases',
    (code) => {
      const [number, text] = releasedStatuses[code];
      const wire = wireStatusOf(new QuorateError(code));
      expect(wire).toMatchObject({ code: number, details: text, isUnexpected: false });
      expect(errorTrailers(wire)).toEqual({ [codeTrailer]: code });
    },
  );

  it("appends details to Quorate's own messages, but leaves etcd's messages unchanged", () => {
    const ours = wireStatusOf(new QuorateError('RESPONSE_TOO_LARGE', '9 bytes, at most 8'));
    expect(ours.details).toBe('quorate: response is too large: 9 bytes, at most 8');
    const etcds = wireStatusOf(new QuorateError('TOO_MANY_OPS', '129 in one list, at most 128'));
    expect(etcds.details).toBe('etcdserver: too many operations in txn request');
    expect(decodeURIComponent(String(errorTrailers(etcds)[detailTrailer]))).toBe('129 in one list, at most 128');
  });

  it.each<[ErrorCode, string, string]>([
    ['LEASE_NOT_FOUND', 'lease 7587862094584023171', 'lease 694d805f70550883'],
    ['LEASE_EXISTS', 'lease -1', 'lease ffffffffffffffff'],
    ['TOO_MANY_GRANTS', '1000 on lease 26 already', '1000 on lease 000000000000001a already'],
    ['INVALID_GRANT', 'a name "lease 26"', 'a name "lease 26"'],
  ])('formats lease IDs in hex, like etcdctl, except inside quoted names (error %s)', (code, detail, expected) => {
    const error = new QuorateError(code, detail);
    expect(decodeURIComponent(String(errorTrailers(wireStatusOf(error))[detailTrailer]))).toBe(expected);
    expect(toSessionFailure(error, true).detail).toBe(expected);
  });

  it('percent-encodes the trailer that carries the error detail', () => {
    const wire = wireStatusOf(new QuorateError('EMPTY_KEY', 'line\nbreak \u00ff % "'));
    expect(decodeURIComponent(String(errorTrailers(wire)[detailTrailer]))).toBe('line\nbreak \u00ff % "');
  });
});

describe("the conversion of a handler's exception to a gRPC status", () => {
  it('an InvariantError (an internal bug) is rethrown instead of being sent to the client', () => {
    const broken = new InvariantError('applied <= commit', { applied: 2, commit: 1 });
    expect(() => wireStatusOf(broken)).toThrow(broken);
  });

  it('a malformed message becomes INTERNAL with an unmarshalling error', () => {
    const wire = wireStatusOf(new MalformedMessage('unexpected EOF'));
    expect(wire).toMatchObject({ code: 13, details: 'grpc: error unmarshalling request: unexpected EOF' });
    expect(wire.isUnexpected).toBe(false);
  });

  it.each([new TypeError('secret internals'), 'a string', undefined, null])(
    'an arbitrary thrown value (%s) becomes INTERNAL without exposing details',
    (thrown) => {
      expect(wireStatusOf(thrown)).toMatchObject({
        code: status.INTERNAL,
        details: 'quorate: internal error',
        isUnexpected: true,
      });
    },
  );
});

it('a long error detail is truncated, because an oversized trailer would close the connection', () => {
  const wire = wireStatusOf(new QuorateError('INVALID_GRANT', `x${'🔒'.repeat(100_000)}`));
  const { details } = wire;
  const trailer = String(errorTrailers(wire)[detailTrailer]);
  expect(trailer.length).toBeLessThan(10_000);
  expect(decodeURIComponent(trailer)).toBe(`x${'🔒'.repeat(511)} ...`);
  expect(details).toBe(`quorate: invalid grant: x${'🔒'.repeat(511)} ...`);
});
