import { describeLeases } from './lease-notation.ts';

describeLeases('early expiry', [
  {
    good: 'a lease expires one TTL after its grant',
    history: 'lease 7 of 5 s: granted 100, expired {5100|5099} in term 1\n50-110 grant 7 for 5 -> 7 for 5',
    bad: { 'a lease expires less than one TTL after its grant': 'was promised until 5100 ms by its grant at 100 ms' },
  },
  {
    good: 'a lease expires one TTL after the last acknowledged keepalive was sent',
    history: `
      lease 7 of 5 s: granted 100, expired {6000|5999} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      1000-1800 renew 7 -> 5`,
    bad: {
      'a lease expires less than one TTL after a keepalive': 'was promised until 6000 ms by client 1: keepAlive 7',
    },
  },
  {
    good: 'a failed or unacknowledged keepalive does not extend the lease',
    history: `
      lease 7 of 5 s: granted 100, expired 5100 in term 1
      50-110 grant 7 for 5 -> 7 for 5
      1000-1800 renew 7 -> {?|5}
      2000-2100 renew 7 -> TIMEOUT`,
    bad: { 'an acknowledged keepalive does not extend the lease': 'was promised until 6000 ms' },
  },
  {
    good: 'a slow renewal counts from one election timeout before its response',
    history: `
      lease 7 of 5 s: granted 100, expired {11500|7000} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      2000-7500 renew 7 -> 5`,
    bad: { 'a stale response confirms an expired lease': 'was promised until 11500 ms' },
  },
  {
    good: 'a lease expires sooner under a leader with a fast clock',
    history: `
      lease 7 of 11 s: granted 1000, expired {11000|10990} in term 2
      900-1010 grant 7 for 11 -> 7 for 11
      rate 2 is 1.1`,
    bad: { 'a lease expires sooner than the fast clock explains': 'was promised until 11000 ms' },
  },
  {
    good: 'a lease expires later under a leader with a slow clock',
    history: `
      lease 7 of 9 s: granted 1000, expired {11000|10990} in term 2
      900-1010 grant 7 for 9 -> 7 for 9
      rate 2 is 0.9
      rate 3 is 1.1`,
    bad: { 'a lease expires sooner than the slow clock allows': 'was promised until 11000 ms' },
  },
  {
    good: 'a lease expires sooner after a checkpoint by a leader with a fast clock',
    history: `
      lease 7 of 11 s: granted 1000, note 5000 at 7000 in term {2|1}, expired 11500 in term 3
      900-1010 grant 7 for 11 -> 7 for 11
      rate 2 is 1.1`,
    bad: { 'a lease expires early although none of its leaders has a fast clock': 'was promised until 12000 ms' },
  },
  {
    good: 'a checkpoint covers the renewals before it, and is cleared before a later renewal is acknowledged',
    history: `
      lease 7 of 5 s: granted 100, note {4000|3900} at 2000 in term 1, note 0 at {3005|3005|3020} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      1000-1010 renew 7 -> 5
      3000-3010 renew 7 -> 5`,
    bad: {
      'a checkpoint shortens an earlier renewal': 'leaves lease 7 only 3900 of 5000 ms',
      'a renewal is acknowledged before the checkpoint is cleared': 'leaves lease 7 only 4000 of 5000 ms',
    },
  },
  {
    good: 'a lease lasts as long as TimeToLive reported',
    history: `
      lease 7 of 5 s: granted 100, expired {6200|6100} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      1500-1600 renew 7 -> ?
      2200-2210 left 7 -> 4 of 5`,
    bad: {
      'a lease expires sooner than TimeToLive reported': 'was promised until 6200 ms by client 1: time to live of 7',
    },
  },
  {
    good: 'a slow TimeToLive response is stale within the allowed bound',
    history: `
      lease 7 of 5 s: granted 100, expired {7000|6900} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      1500-1600 renew 7 -> ?
      1700-4000 left 7 -> 4 of 5`,
    bad: { 'a slow TimeToLive response is too stale': 'was promised until 7000 ms' },
  },
  {
    good: 'the TTL in a slow TimeToLive response with keys counts from the request',
    history: `
      lease 7 of 5 s: granted 100, expired {5700|5600} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      1500-1600 renew 7 -> ?
      1700-4000 left 7 with keys -> 4 of 5`,
    bad: { 'a lease expires sooner than TimeToLive with keys reported': 'was promised until 5700 ms' },
  },
  {
    good: 'a lease is revoked before its TTL ends',
    history: `
      lease 7 of 5 s: granted 100, {revoked|expired} 300 in term 1
      50-110 grant 7 for 5 -> 7 for 5
      200-310 revoke 7 -> ?`,
    bad: { 'a lease with a pending revoke expires before its TTL ends': 'was promised until 5100 ms' },
  },
  {
    good: 'a keepalive does not extend a later lease with the same ID',
    history: `
      lease 7 of 5 s: granted 100, revoked 1000 in term 1
      lease 7 of 2 s: granted {1100|1010}, expired 3500 in term 1
      50-110 grant 7 for 5 -> 7 for 5
      400-1050 renew 7 -> 5
      800-1000 revoke 7 -> ok
      1005-1110 grant 7 for 2 -> 7 for 2
      2000-2010 renew 7 -> {?|2}`,
    bad: { 'a lease with a reused ID ignores its own keepalive': 'was promised until 4000 ms' },
  },
]);

describeLeases('responses', [
  {
    good: 'a grant takes effect during its call',
    history: 'lease 7 of 5 s: granted {100|40|200}\n50-110 grant 7 for 5 -> 7 for 5',
    bad: {
      'a grant takes effect before its call': 'the lease was not granted during the call',
      'a grant takes effect after its response': 'the lease was not granted during the call',
    },
  },
  {
    good: 'the granted TTL is at least the requested TTL',
    history: 'lease 7 of 5 s: granted 100\n50-110 grant 7 for {3|8} -> 7 for 5',
    bad: { 'the granted TTL is less than requested': 'the TTL is less than requested' },
  },
  {
    good: 'a grant returns the stored TTL',
    history: 'lease 7 of 5 s: granted 100\n50-110 grant 7 for 3 -> 7 for {5|3}',
    bad: { 'a grant returns a wrong TTL': 'the lease was not granted during the call' },
  },
  {
    good: 'LEASE_EXISTS for an existing lease',
    history: `
      lease 7 of 9 s: granted {100|320}
      50-{110|330} grant 7 for 9 -> 7 for 9
      200-300 grant 7 for 9 -> LEASE_EXISTS`,
    bad: { 'LEASE_EXISTS for a nonexistent lease': 'the lease did not exist' },
  },
  {
    good: 'only one of two grants of the same ID succeeds',
    history: `
      lease 7 of 5 s: granted 100
      50-110 grant 7 for 5 -> 7 for 5
      50-110 grant 7 for 5 -> {?|7 for 5}`,
    bad: { 'two grants of the same ID succeed': '2 responses confirmed a grant of lease 7, of which there were 1' },
  },
  {
    good: 'an indeterminate grant takes effect',
    history: 'lease 7 of 5 s: granted 100\n50-110 grant 7 for 5 -> {?|NO_LEADER}',
    bad: { 'a failed grant takes effect': '1 leases were granted without a request' },
  },
  {
    good: 'an indeterminate grant creates a lease with a server-chosen ID',
    history: 'lease 12345 of 5 s: granted 100\n50-110 grant 0 for 5 -> {?|NO_LEADER}',
    bad: { 'a failed grant creates a lease with a server-chosen ID': '1 leases were granted without a request' },
  },
  {
    good: 'a revoke takes effect during its call',
    history: `
      lease 7 of 5 s: granted 100, revoked {900|700} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      800-910 revoke 7 -> ok`,
    bad: { 'a revoke takes effect before its call': 'the lease was not revoked during the call' },
  },
  {
    good: 'a lease is revoked once',
    history: `
      lease 7 of 5 s: granted 100, revoked 900 in term 1
      50-110 grant 7 for 5 -> 7 for 5
      800-910 revoke 7 -> ok
      800-910 revoke 7 -> {LEASE_NOT_FOUND|ok}`,
    bad: { 'two revokes of one lease succeed': '2 responses confirmed a revoke of lease 7, of which there were 1' },
  },
  {
    good: 'an indeterminate revoke takes effect',
    history: `
      lease 7 of 5 s: granted 100, revoked 900 in term 1
      50-110 grant 7 for 5 -> 7 for 5
      800-910 revoke 7 -> {?|NO_LEADER}`,
    bad: { 'a failed revoke takes effect': 'lease 7 saw a revoke 1 times for 0 calls' },
  },
  {
    good: 'a revoke of a nonexistent lease returns LEASE_NOT_FOUND',
    history: `
      lease 7 of 5 s: granted {900|100}
      50-{910|110} grant 7 for 5 -> 7 for 5
      200-300 revoke 7 -> LEASE_NOT_FOUND`,
    bad: { 'a revoke of an existing lease returns LEASE_NOT_FOUND': 'the lease existed throughout the call' },
  },
  {
    good: 'a keepalive succeeds concurrently with a revoke',
    history: `
      lease 7 of 5 s: granted 100, revoked 900 in term 1
      50-110 grant 7 for 5 -> 7 for 5
      800-{900|850} revoke 7 -> ?
      {850|950}-1000 renew 7 -> 5`,
    bad: { 'a keepalive succeeds after a revoke': 'the lease never existed during the call' },
  },
  {
    good: 'a keepalive returns the granted TTL',
    history: 'lease 7 of 5 s: granted 100\n50-110 grant 7 for 5 -> 7 for 5\n850-1000 renew 7 -> {5|4}',
    bad: { 'a keepalive returns a wrong TTL': 'the lease never matched the response during the call' },
  },
  {
    good: 'a keepalive returns TTL 0 for a revoked lease',
    history: `
      lease 7 of 5 s: granted 100, revoked {900|1100} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      800-1200 revoke 7 -> ?
      850-1000 renew 7 -> 0`,
    bad: { 'a keepalive returns TTL 0 for a live lease': 'the lease existed throughout the call' },
  },
  {
    good: 'the remaining TTL is at most the granted TTL',
    history: 'lease 7 of 5 s: granted 100\n50-110 grant 7 for 5 -> 7 for 5\n850-1000 left 7 -> {4|6} of 5',
    bad: { 'the remaining TTL exceeds the granted TTL': 'the lease never matched the response during the call' },
  },
  {
    good: 'TimeToLive does not find a nonexistent lease',
    history: `
      lease 7 of 5 s: granted {1100|100}
      50-1110 grant 7 for 5 -> 7 for 5
      850-1000 left 7 -> none`,
    bad: { 'TimeToLive does not find a live lease': 'the lease existed throughout the call' },
  },
  {
    good: 'TimeToLive lists the attached keys',
    history: `
      lease 7 of 5 s: granted 100
      keys 7: a from 300
      keys 7: a b from 900
      keys 7: b from 1100
      50-110 grant 7 for 5 -> 7 for 5
      850-1000 left 7 with keys -> 4 of 5: {a b|b|a c|}`,
    bad: {
      'TimeToLive lists the keys of a later time': 'the lease never matched the response during the call',
      'TimeToLive lists an unattached key': 'the lease never matched the response during the call',
      'TimeToLive omits the attached keys': 'the lease never matched the response during the call',
    },
  },
  {
    good: 'LeaseLeases returns a stale list',
    history: `
      lease 7 of 50 s: granted 100
      lease 8 of 50 s: granted 300
      50-110 grant 7 for 50 -> 7 for 50
      250-310 grant 8 for 50 -> 8 for 50
      listed 7 at revision 1 from 100
      listed 7 8 at revision 1 from 300
      {850-1000|850-1000|150-200} list at revision {1|2|1} -> {7|7|7 8}`,
    bad: {
      'LeaseLeases returns the list of another revision': 'no member ever had exactly these leases',
      'LeaseLeases lists a lease before its grant': 'no member ever had exactly these leases',
    },
  },
  {
    good: 'a put with a revoked lease returns LEASE_NOT_FOUND',
    history: `
      lease 7 of 5 s: granted 100, revoked {900|1100} in term 1
      50-110 grant 7 for 5 -> 7 for 5
      800-1200 revoke 7 -> ?
      850-1000 put a under 7 -> LEASE_NOT_FOUND`,
    bad: { 'a put with a live lease returns LEASE_NOT_FOUND': 'its leases existed throughout the call' },
  },
]);
