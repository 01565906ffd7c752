/** The specs of the `locks`, `elections` and `leases` commands. */
import { hangupOption, SIGNAL_DETAILS } from './run-signals.js';
import { type CommandSpec, localOption, type OptionSpec } from './spec.js';

const events: OptionSpec = { name: 'events', value: 'COUNT', summary: 'end after so many' };
const reason: OptionSpec = { name: 'reason', value: 'TEXT', summary: 'why, for the log of the members' };

const RUN_DETAILS = `The command starts once the lock is held, and gets QUORATE_LOCK, QUORATE_TOKEN and QUORATE_LEASE in
its environment. Its words go to it as they are, without a shell. HUP, INT, TERM and QUIT are passed
on.

${SIGNAL_DETAILS}

When the lock is lost, or cannot be renewed, the command is asked to end (TERM) and killed before
anybody else can have the lock; so is everything that it has started and that is in its session.
That also holds when this process is stopped or killed.

No process can promise more: a command may go on for a moment after the machine has slept or a
virtual one was paused, a process that has left the session (a daemon) is not ended, and \`locks
force\` gives the lock away at once. So a command that writes elsewhere must send its token along,
and the other side must refuse a token below the highest that it has seen.

What the command leaves running when it ends has 5 s to end, and is then killed; after that the lock
is released.

Exit codes: that of the command; 123 the lock was lost; 124 somebody else kept it; 125 quoratectl
itself failed; 126 and 127 the command cannot be run.`;

export const lockCommands: readonly CommandSpec[] = [
  {
    name: 'locks ls',
    aliases: ['locks list'],
    args: '[PREFIX]',
    summary: 'list locks and semaphores: who holds them, since when, and how many wait',
    options: [
      { name: 'waiting', summary: 'only those that somebody waits for' },
      { name: 'older', value: 'TIME', summary: 'only those that are held for longer' },
      localOption,
    ],
    isRepeatable: true,
    load: async () => (await import('../commands/locks.js')).ls,
  },
  {
    name: 'locks show',
    args: 'LOCK',
    summary: 'show the holder of a lock, who waits, and whether they wait in a circle',
    details: `LOCK is the name that programs give to client.mutex(), rwLock() or semaphore(). Locks of etcd's own
API are found as well.`,
    options: [localOption],
    isRepeatable: true,
    load: async () => (await import('../commands/locks.js')).show,
  },
  {
    name: 'locks run',
    args: 'LOCK -- COMMAND [ARGUMENT...]',
    summary: 'run a command while a lock is held, and never longer',
    details: RUN_DETAILS,
    options: [
      { name: 'wait', value: 'TIME', summary: 'wait no longer for the lock; default: for ever' },
      { name: 'no-wait', summary: 'do not wait for the lock' },
      { name: 'if-held', value: 'fail|skip', summary: 'what to do when it is not got: exit with 124, or with 0' },
      { name: 'ttl', value: 'TIME', summary: 'how long the lock outlives its holder; default 15s' },
      { name: 'lock-delay', value: 'TIME', summary: 'after a loss, nobody else gets the lock for so long' },
      hangupOption,
    ],
    takesSignals: true,
    load: async () => (await import('../commands/locks-run.js')).run,
  },
  {
    name: 'locks force',
    args: 'LOCK',
    summary: 'take a lock away from its holder',
    details: `The next one in the queue gets the lock at once, or after the lock-delay of its former holder, who
may go on until it hears of it. So ask first what it does.`,
    options: [{ name: 'token', value: 'NUMBER', summary: 'of the holder that is meant: `locks show` says it' }, reason],
    load: async () => (await import('../commands/locks.js')).force,
  },
  {
    name: 'elections ls',
    aliases: ['elections list'],
    args: '[PREFIX]',
    summary: 'list elections and their leaders',
    options: [localOption],
    isRepeatable: true,
    load: async () => (await import('../commands/elections.js')).ls,
  },
  {
    name: 'elections show',
    args: 'ELECTION',
    summary: 'show the leader and the candidates of an election',
    options: [localOption],
    isRepeatable: true,
    load: async () => (await import('../commands/elections.js')).show,
  },
  {
    name: 'elections observe',
    args: 'ELECTION',
    summary: 'tell who leads, now and after each change',
    options: [events],
    load: async () => (await import('../commands/elections.js')).observe,
  },
  {
    name: 'elections resign',
    args: 'ELECTION',
    summary: 'end the term of a leader',
    details: 'The next candidate leads at once. The former leader may go on until it hears of it.',
    options: [
      { name: 'token', value: 'NUMBER', summary: 'only if this is the term; default: whichever it is' },
      reason,
    ],
    load: async () => (await import('../commands/elections.js')).resign,
  },
  {
    name: 'leases ls',
    aliases: ['leases list', 'lease list'],
    args: '',
    summary: 'list leases, and how much time is left',
    options: [],
    isRepeatable: true,
    load: async () => (await import('../commands/leases.js')).ls,
  },
  {
    name: 'leases show',
    aliases: ['lease timetolive'],
    args: 'LEASE',
    summary: 'show what hangs on a lease, and who renews it',
    options: [{ name: 'keys', summary: 'as in etcdctl; keys are always shown' }],
    isRepeatable: true,
    load: async () => (await import('../commands/leases.js')).show,
  },
  {
    name: 'leases grant',
    aliases: ['lease grant'],
    args: 'SECONDS',
    summary: 'make a lease, which ends by itself',
    options: [],
    load: async () => (await import('../commands/leases.js')).grant,
  },
  {
    name: 'leases keep-alive',
    aliases: ['lease keep-alive'],
    args: 'LEASE',
    summary: 'renew a lease until it is lost, or this command ends',
    options: [{ name: 'once', summary: 'renew it once' }],
    load: async () => (await import('../commands/leases.js')).keepAlive,
  },
  {
    name: 'leases revoke',
    aliases: ['lease revoke'],
    args: 'LEASE',
    summary: 'end a lease, with its keys and locks',
    options: [],
    load: async () => (await import('../commands/leases.js')).revoke,
  },
];
