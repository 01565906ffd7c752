/** The specs of the `locks`, `elections` and `leases` commands. */
import { eventsOption, hangupOption, localOption, SIGNAL_DETAILS } from './shared-options.ts';
import type { CommandSpec, OptionSpec } from './spec.ts';

const reason: OptionSpec = { name: 'reason', value: 'TEXT', summary: 'reason to record in the log of the members' };

const RUN_DETAILS = `The command starts once the lock is held, with QUORATE_LOCK, QUORATE_TOKEN and QUORATE_LEASE in its
environment. It is run without a shell. HUP, INT, TERM and QUIT are forwarded to it.
${SIGNAL_DETAILS}

If the lock is lost or cannot be renewed, every process in the command's session gets TERM, and then
KILL before another client can acquire the lock. This also holds if quoratectl is stopped or killed.
With --outage-grace, the command may instead run beside the next holder for that long.

Limits: the command may run briefly after the machine resumes from a suspend or VM pause, a daemon
that leaves the session is not terminated, and \`locks force\` passes the lock on immediately. A
command that writes to another system must therefore send its fencing token, and that system must
reject tokens lower than the highest it has seen.

Processes that remain after the command exits are killed after 5 s. Then the lock is released.

Exit codes: the command's own; 123 the lock was lost; 124 the lock was not acquired; 125 quoratectl
failed; 126 the command cannot be run; 127 the command was not found.`;

const runOptions: readonly OptionSpec[] = [
  { name: 'wait', value: 'TIME', summary: 'maximum time to wait for the lock; default: no limit' },
  { name: 'no-wait', summary: 'do not wait for the lock' },
  {
    name: 'if-held',
    value: 'fail|skip',
    summary: 'if the lock is not acquired, exit with 124 (fail, default) or 0 (skip)',
  },
  { name: 'ttl', value: 'TIME', summary: 'TTL of the lease that holds the lock; default 15s' },
  { name: 'lock-delay', value: 'TIME', summary: 'keep the lock unavailable for this long after it is lost' },
  { name: 'outage-grace', value: 'TIME', summary: 'let a fenced command run this long past the TTL in an outage' },
  hangupOption,
];

export const lockCommands: readonly CommandSpec[] = [
  {
    name: 'locks ls',
    aliases: ['locks list'],
    args: '[PREFIX]',
    summary: 'list locks and semaphores with their holders and waiters',
    options: [
      { name: 'waiting', summary: 'list only locks that have waiters' },
      { name: 'older', value: 'TIME', summary: 'list only locks that have been held at least this long' },
      localOption,
    ],
    isRepeatable: true,
    load: async () => (await import('../commands/locks.ts')).ls,
  },
  {
    name: 'locks show',
    args: 'LOCK',
    summary: 'show the holder and waiters of a lock, and any deadlock',
    details: `LOCK is the name that programs pass to client.mutex(), rwLock(), semaphore() or feed(). Locks of
etcd's own API are found as well.`,
    options: [localOption],
    isRepeatable: true,
    load: async () => (await import('../commands/locks.ts')).show,
  },
  {
    name: 'locks run',
    args: 'LOCK -- COMMAND [ARGUMENT...]',
    summary: 'run a command under a lock, and stop it if the lock is lost',
    details: RUN_DETAILS,
    options: runOptions,
    takesSignals: true,
    load: async () => (await import('../commands/locks-run.ts')).run,
  },
  {
    name: 'locks force',
    args: 'LOCK',
    summary: 'forcibly release a lock',
    details: `The next waiter gets the lock immediately, or after the former holder's lock-delay. The former holder
may keep running until it is notified, so check first what it is doing. The holder of a multiLock loses all its
names, which \`locks show\` lists.`,
    options: [
      { name: 'token', value: 'NUMBER', summary: 'fencing token of the holder, from `locks show`; required' },
      reason,
    ],
    load: async () => (await import('../commands/locks.ts')).force,
  },
  {
    name: 'elections ls',
    aliases: ['elections list'],
    args: '[PREFIX]',
    summary: 'list elections and their leaders',
    options: [localOption],
    isRepeatable: true,
    load: async () => (await import('../commands/elections.ts')).ls,
  },
  {
    name: 'elections show',
    args: 'ELECTION',
    summary: 'show the leader and the candidates of an election',
    options: [localOption],
    isRepeatable: true,
    load: async () => (await import('../commands/elections.ts')).show,
  },
  {
    name: 'elections observe',
    args: 'ELECTION',
    summary: 'print the leader of an election, and every change',
    options: [eventsOption],
    isReadOnly: true,
    load: async () => (await import('../commands/elections.ts')).observe,
  },
  {
    name: 'elections run',
    args: 'ELECTION -- COMMAND [ARGUMENT...]',
    summary: 'run a command as the leader, and stop it if the term is lost',
    details: `Campaigns in the election of client.election(ELECTION), runs the command for one term, and resigns.
It does not campaign again after a loss, so run it under a supervisor that restarts it.

The leadership is a lock, with the environment, signals, limits and exit codes that
\`quoratectl help locks run\` describes.`,
    options: [{ name: 'value', value: 'TEXT', summary: 'value that observers see, such as an address' }, ...runOptions],
    takesSignals: true,
    load: async () => (await import('../commands/elections-run.ts')).run,
  },
  {
    name: 'elections resign',
    args: 'ELECTION',
    summary: 'force the leader of an election to resign',
    details: 'The next candidate leads immediately. The former leader may keep running until it is notified.',
    options: [{ name: 'token', value: 'NUMBER', summary: 'end only this term; default: the current term' }, reason],
    load: async () => (await import('../commands/elections.ts')).resign,
  },
  {
    name: 'leases ls',
    aliases: ['leases list', 'lease list'],
    args: '',
    summary: 'list leases by their remaining TTL',
    isRepeatable: true,
    load: async () => (await import('../commands/leases.ts')).ls,
  },
  {
    name: 'leases show',
    aliases: ['lease timetolive'],
    args: 'LEASE',
    summary: 'show the keys and locks of a lease, and the client that renews it',
    options: [{ name: 'keys', summary: 'accepted for etcdctl compatibility; keys are always shown' }],
    isRepeatable: true,
    load: async () => (await import('../commands/leases.ts')).show,
  },
  {
    name: 'leases grant',
    aliases: ['lease grant'],
    args: 'SECONDS',
    summary: 'create a lease with a TTL',
    load: async () => (await import('../commands/leases.ts')).grant,
  },
  {
    name: 'leases keep-alive',
    aliases: ['lease keep-alive'],
    args: 'LEASE',
    summary: 'renew a lease until it is lost or the command is interrupted',
    options: [{ name: 'once', summary: 'renew the lease once and exit' }],
    load: async () => (await import('../commands/leases.ts')).keepAlive,
  },
  {
    name: 'leases revoke',
    aliases: ['lease revoke'],
    args: 'LEASE',
    summary: 'revoke a lease, deleting its keys and releasing its locks',
    load: async () => (await import('../commands/leases.ts')).revoke,
  },
  {
    name: 'leases revoke-all',
    args: 'OWNER',
    summary: 'show what the leases of an owner hold, and revoke them with --yes',
    details: 'OWNER is `user:NAME`, `client:NAME` or `unnamed`, as `doctor` prints it.',
    options: [{ name: 'yes', summary: 'revoke the leases, deleting their keys and releasing their locks' }],
    load: async () => (await import('../commands/leases.ts')).revokeAll,
  },
];
