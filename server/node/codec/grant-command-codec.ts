/** Converts the commands of locks, semaphores and elections to and from their messages in log entries. */
import type * as wire from '../../../proto/gen/quorate/internal/command.ts';
import { assertNever } from '../../../common/assert.ts';
import { byteStringFrom, bytesFrom } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import type { GrantCommand } from '../../state/model/command.ts';
import { acquireRequestFromWire, acquireRequestToWire } from '../../storage/codec/grant-codec.ts';

type WireGrantCommand = Extract<wire.LogCommand['command'], { readonly $case: GrantCommand['kind'] }>;

export function grantCommandToWire(command: GrantCommand): WireGrantCommand {
  switch (command.kind) {
    case 'grantAcquire':
      return {
        $case: 'grantAcquire',
        value: { wish: acquireRequestToWire(command), mayWait: command.mayWait, steals: command.steals === true },
      };
    case 'grantRelease': {
      const { attempt, to, isLost, isCanceled, unlessExtended } = command;
      return { $case: 'grantRelease', value: { attempt, to, isLost, isCanceled, unlessExtended } };
    }
    case 'grantForce':
      return { $case: 'grantForce', value: { name: bytesFrom(command.name), token: BigInt(command.token) } };
    case 'grantProclaim': {
      const { attempt, token, value } = command;
      return { $case: 'grantProclaim', value: { attempt, token: BigInt(token), value: bytesFrom(value) } };
    }
    case 'grantExtend': {
      const { name, owner, durationMs } = command;
      const token = command.token === undefined ? undefined : BigInt(command.token);
      return { $case: 'grantExtend', value: { name: bytesFrom(name), owner, durationMs, token } };
    }
    case 'grantReleaseOwned':
      return { $case: 'grantReleaseOwned', value: { name: bytesFrom(command.name), owner: command.owner } };
    default:
      return assertNever(command);
  }
}

export function grantCommandFromWire(command: WireGrantCommand): GrantCommand {
  switch (command.$case) {
    case 'grantAcquire': {
      const { wish, mayWait, steals } = command.value;
      // Object spread would copy all fields of the request.
      const acquire = Object.assign(acquireRequestFromWire(wish), { kind: 'grantAcquire', mayWait } as const);
      return steals ? { ...acquire, steals } : acquire;
    }
    case 'grantRelease': {
      const { attempt, to, isLost, isCanceled, unlessExtended } = command.value;
      return {
        kind: 'grantRelease',
        attempt,
        to,
        ...(isLost && { isLost }),
        ...(isCanceled && { isCanceled }),
        ...(unlessExtended && { unlessExtended }),
      };
    }
    case 'grantForce': {
      const { name, token } = command.value;
      return { kind: 'grantForce', name: byteStringFrom(name), token: safeInteger(token) };
    }
    case 'grantProclaim': {
      const { attempt, token, value } = command.value;
      return { kind: 'grantProclaim', attempt, token: safeInteger(token), value: byteStringFrom(value) };
    }
    case 'grantExtend': {
      const { name, owner, durationMs, token } = command.value;
      const extend = { kind: 'grantExtend', name: byteStringFrom(name), owner, durationMs } as const;
      return token === undefined ? extend : { ...extend, token: safeInteger(token) };
    }
    case 'grantReleaseOwned':
      return { kind: 'grantReleaseOwned', ...command.value, name: byteStringFrom(command.value.name) };
    default:
      return assertNever(command);
  }
}
