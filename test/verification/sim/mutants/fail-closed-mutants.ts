/** Mutants of the checks that refuse a setting, request or command which would leave a member open or lose data. */
import type { Mutant } from './mutant.ts';

const UNSET_TEST = 'test/ctl/arguments/unset-variables.slow.test.ts';
const PARSER_TEST = 'test/ctl/arguments/command-line.test.ts';
const SUGGESTION_TEST = 'test/ctl/output/suggestion.slow.test.ts';

export const FAIL_CLOSED_MUTANTS: readonly Mutant[] = [
  {
    name: 'fail closed: placeholder is accepted',
    hazard: 'A member takes an unrendered template for the value of a setting.',
    replacements: [
      { file: 'config/config-sources.ts', find: 'PLACEHOLDER.test(text)', replace: 'PLACEHOLDER.test(text) && false' },
    ],
    test: {
      file: 'test/server/config/config-file.test.ts',
      title: 'a placeholder is refused in a flag and in a variable too',
    },
  },
  {
    name: 'fail closed: unknown security variable is ignored',
    hazard: 'A member starts without the password or certificate that a misnamed variable holds.',
    replacements: [
      { file: 'config/unknown-variables.ts', find: 'if (isSecuritySetting || misspells(', replace: 'if (misspells(' },
    ],
    test: {
      file: 'test/server/config/unknown-variables.test.ts',
      title: 'is refused unless it is empty, and its value is not printed',
    },
  },
  {
    name: 'fail closed: root password leaves a used cluster open',
    hazard: 'A member with a root password serves clients although authentication was never enabled.',
    replacements: [
      {
        file: 'member/auth/initial-root.ts',
        find: 'this.#reason = NEVER_ENABLED;',
        replace: 'this.#reason = NEVER_ENABLED;\nthis.#open();',
      },
    ],
    test: {
      file: 'test/server/member/auth/initial-root.test.ts',
      title: 'rejects clients, changes nothing and commits writes',
    },
  },
  {
    name: 'fail closed: certificate restriction needs no CA',
    hazard: 'A port with a restriction on certificates accepts every public CA, or clients without a certificate.',
    replacements: [
      {
        file: 'config/tls-options.ts',
        find: "if (values[trustedCaFile] !== '') return [];",
        replace: 'if (values[trustedCaFile].length >= 0) return [];',
      },
    ],
    test: { file: 'test/server/config/tls-options.test.ts', title: 'are refused on a TLS port without a CA' },
  },
  {
    name: 'fail closed: peer port accepts an application certificate',
    hazard: 'An application acts as a member if one CA serves both ports.',
    replacements: [
      {
        file: 'tls/certificates.ts',
        find: 'callerProblem(socket, this.settings, this.requiresHostCertificate)',
        replace: 'callerProblem(socket, this.settings, false)',
      },
    ],
    test: { file: 'test/server/tls/peer-trust.slow.test.ts', title: 'refuse it without the allowed names too' },
  },
  {
    name: 'fail closed: revocation leaves connections open',
    hazard: 'A client with a revoked certificate keeps its access until it disconnects.',
    replacements: [
      {
        file: 'tls/revocations.ts',
        find: 'for (const [socket] of refused) socket.destroy(new CertificateRefusal(REVOKED));',
        replace: '',
      },
    ],
    test: { file: 'test/server/tls/revocations.slow.test.ts', title: 'the revocation of an intermediate CA' },
  },
  {
    name: 'fail closed: restore does not wait for a majority by default',
    hazard: 'A restored member acknowledges writes alone, and the majority then lacks them.',
    replacements: [
      { file: 'backup/restore-args.ts', find: "line.get('wait-for-majority') === undefined || ", replace: '' },
    ],
    test: {
      file: 'test/server/backup/restore-args.slow.test.ts',
      title: 'extracts the file and options from the valid arguments',
    },
  },
  {
    name: 'fail closed: data one directory away is ignored',
    hazard: 'A member serves an empty store without authentication after its mount path changes.',
    replacements: [
      { file: 'bootstrap/open-store.ts', find: 'await calls.watch(refuseNearbyData(config.dataDir));', replace: '' },
    ],
    test: { file: 'test/server/bootstrap/missing-data.slow.test.ts', title: 'refuses to start empty in' },
  },
  {
    name: 'fail closed: forced recovery keeps the revision',
    hazard: 'The revisions of lost writes repeat, and so do the tokens of jobs and items.',
    replacements: [
      {
        file: 'bootstrap/forced-state.ts',
        find: 'raisedRevision(machine.revision, nowMs)',
        replace: 'machine.revision',
      },
    ],
    test: {
      file: 'test/server/bootstrap/force-new-cluster.slow.test.ts',
      title: 'raises a revision',
    },
  },
  {
    name: 'fail closed: close skips the log repair',
    hazard: 'A clean stop right after the log was deleted discards the only copy of acknowledged writes.',
    replacements: [
      {
        file: 'storage/store-writer.ts',
        find: '    await this.#log.findDamage().catch(ignore);\n',
        replace: '',
      },
    ],
    test: {
      file: 'test/server/storage/on-disk-damage.slow.test.ts',
      title: 'when it is closed before the next check',
    },
  },
  {
    name: 'fail closed: refused open releases LOCK',
    hazard: 'A second process can open the data directory of a running member.',
    replacements: [
      {
        file: 'storage/engine/files/lock-file.ts',
        find: "{ flag: 'wx', mode: 0o600 }",
        replace: "{ flag: 'a', mode: 0o600 }",
      },
    ],
    test: { file: 'test/server/storage/engine/lock-file.slow.test.ts', title: 'refused opens' },
  },
  {
    name: 'fail closed: REST route ignores a part of the request',
    hazard: 'A REST request succeeds although its body, a parameter or a header had no effect.',
    replacements: [
      {
        file: 'http/rest/request-check.ts',
        find: 'if (route.servesHolder !== true) throw new BadRequest(warning);',
        replace: '',
      },
    ],
    test: { file: 'test/server/http/rest/request-check.slow.test.ts', title: 'with the headers' },
  },
  {
    name: 'fail closed: gateway ignores a misspelled field',
    hazard: 'A transaction with a misspelled condition writes unconditionally.',
    replacements: [
      {
        file: 'http/gateway/json-request.ts',
        find: 'if (unknown.length > 0) refuseMisspellings(type, known, unknown);',
        replace: '',
      },
    ],
    test: { file: 'test/server/http/gateway/gateway-json.slow.test.ts', title: 'with the misspelled field in' },
  },
  {
    name: 'fail closed: quoratectl parses leniently',
    hazard: 'A value that starts with a dash is read as options, and an option takes the next option as its value.',
    replacements: [
      {
        file: 'ctl/arguments/tokens.ts',
        find: 'options, strict, allowPositionals',
        replace: 'options, strict: false, allowPositionals',
      },
    ],
    test: { file: PARSER_TEST, title: 'quoratectl exits with 2 for' },
  },
  {
    name: 'fail closed: quoratectl groups single letters',
    hazard: 'The value -host is read as the options -h and -o.',
    replacements: [
      {
        file: 'ctl/arguments/tokens.ts',
        find: 'strict && value === undefined &&',
        replace: 'strict && index < 0 &&',
      },
    ],
    test: { file: PARSER_TEST, title: 'quoratectl exits with 2 for' },
  },
  {
    name: 'fail closed: quoratectl takes the value -h for a request for help',
    hazard: 'A script takes the help and its exit code 0 for a successful write.',
    replacements: [
      {
        file: 'ctl/run.ts',
        find: 'command !== undefined && line.args.length > 0',
        replace: 'command !== undefined && line.args.length < 0',
      },
    ],
    test: { file: PARSER_TEST, title: 'quoratectl exits with 2 for' },
  },
  {
    name: 'fail closed: quoratectl accepts an empty key',
    hazard: 'A deletion by prefix erases every key if a shell variable is unset.',
    replacements: [
      { file: 'ctl/arguments/command-line.ts', find: "(takesAll && values.get('all') === true)", replace: 'takesAll' },
    ],
    test: { file: UNSET_TEST, title: 'and changes nothing' },
  },
  {
    name: 'fail closed: quoratectl deletes a range without --range',
    hazard: 'A command that names two keys deletes all keys between them.',
    replacements: [
      {
        file: 'ctl/commands/keys.ts',
        find: 'checkRangeOption(args.length === 2, opts);',
        replace: "checkRangeOption(args.length === 2 && opts.has('range'), opts);",
      },
    ],
    test: { file: UNSET_TEST, title: 'and changes nothing' },
  },
  {
    name: 'fail closed: quoratectl accepts an empty password',
    hazard: 'An unset shell variable creates a user whose login needs no secret.',
    replacements: [
      {
        file: 'ctl/commands/access.ts',
        find: "if (password !== '') return password;",
        replace: 'if (password.length >= 0) return password;',
      },
    ],
    test: { file: UNSET_TEST, title: 'and changes nothing' },
  },
  {
    name: 'fail closed: quoratectl accepts an empty namespace',
    hazard: 'An unset shell variable applies a write to the keys of every namespace.',
    replacements: [
      {
        file: 'ctl/arguments/command-line.ts',
        find: "value === 'PREFIX' && values.get(name) === ''",
        replace: 'false',
      },
    ],
    test: { file: UNSET_TEST, title: 'refuses an empty namespace' },
  },
  {
    name: 'fail closed: quoratectl saves a stale backup by default',
    hazard: 'A backup without a quorum replaces a newer one.',
    replacements: [
      { file: 'ctl/commands/backup.ts', find: "allowStale: opts.has('allow-stale')", replace: 'allowStale: true' },
    ],
    test: { file: 'test/ctl/inspect/backup-source.slow.test.ts', title: 'save without a quorum exits with 4' },
  },
  {
    name: 'fail closed: quoratectl saves a world-readable backup',
    hazard: 'Other users of the machine can read all keys and password hashes.',
    replacements: [
      {
        file: 'ctl/inspect/backup-file.ts',
        find: 'file.writeFile(chunk))));',
        replace: 'file.writeFile(chunk))), { access: { mode: 0o644, gid: -1 } });',
      },
    ],
    test: { file: 'test/ctl/inspect/backup-file.slow.test.ts', title: 'writes a file with mode 0600' },
  },
  {
    name: 'fail closed: replaced file keeps the mode of a leftover .part',
    hazard: 'Other users of the machine can read a backup or a saved password.',
    replacements: [
      {
        file: 'common/platform/replace-file.ts',
        find: "await rm(part, { force: true });\n  const file = await open(part, 'wx', 0o600);",
        replace: "const file = await open(part, 'w', 0o600);",
      },
    ],
    test: { file: 'test/common/platform/replace-file.slow.test.ts', title: 'a replaced file has mode 0600' },
  },
  {
    name: 'fail closed: quoratectl suggests unquoted control characters',
    hazard: 'A command that doctor suggests names another queue if the name has a newline.',
    replacements: [{ file: 'common/format.ts', find: 'text.search(CONTROL_CHARACTERS) === -1 && ', replace: '' }],
    test: { file: SUGGESTION_TEST, title: 'the commands that doctor suggests' },
  },
  {
    name: 'fail closed: quoratectl suggests a dashed name without --',
    hazard: 'A command that doctor suggests reads the name of the queue as an option.',
    replacements: [
      { file: 'ctl/output/suggestion.ts', find: "[...flags, '--', ...args]", replace: '[...flags, ...args]' },
    ],
    test: { file: SUGGESTION_TEST, title: 'the commands that doctor suggests' },
  },
];
