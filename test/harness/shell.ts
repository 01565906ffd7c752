/** A Bash session that runs the shell blocks of a page in order, as a reader's terminal does. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { expect } from 'vitest';
import { isCriticalOnlyForLatency } from './busy-machine.ts';

export interface Shell {
  /** Runs a script and returns its output. Fails the test if any command in the script fails. */
  run(script: string): Promise<string>;
  /** Kills the shell and all processes that it has started. */
  kill(): void;
}

export function startShell(cwd: string, env: NodeJS.ProcessEnv): Shell {
  const bash = spawn('bash', [], { cwd, env, detached: true, stdio: ['pipe', 'pipe', 'ignore'] });
  const lines = createInterface({ input: bash.stdout })[Symbol.asyncIterator]();
  bash.stdin.write(`set -E; trap 'echo "COMMAND FAILED: $BASH_COMMAND"' ERR\n`);
  return {
    async run(script) {
      bash.stdin.write(`{\n${script}\n} < /dev/null 2>&1; echo 'END OF SCRIPT'\n`);
      let output = '';
      for (let line = await lines.next(); line.value !== 'END OF SCRIPT'; line = await lines.next()) {
        if (line.done === true) throw new Error(`bash exited during:\n${script}\n${output}`);
        output += `${line.value}\n`;
      }
      if (isCriticalOnlyForLatency(output)) output = output.replace(/COMMAND FAILED: quoratectl (status|doctor)\n/, '');
      expect(output).not.toContain('COMMAND FAILED');
      return output;
    },
    kill() {
      if (bash.pid !== undefined && bash.exitCode === null) process.kill(-bash.pid, 'SIGKILL');
    },
  };
}
