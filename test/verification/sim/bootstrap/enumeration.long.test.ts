import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInThisContext } from 'node:vm';
import { createRequire } from 'node:module';
import { build, type Plugin } from 'esbuild';
import { expect, it } from 'vitest';
import { runs } from '../../../harness/seed.ts';
import { applied, type Replacement } from '../mutants/mutant.ts';
import { ROOT } from '../mutants/mutant-copy.ts';
import { enumerate } from './enumerate.ts';
import * as rules from './lifetime-rules.ts';
import { enumerateLifetime, type Rules } from './lifetime.ts';
import { LIFETIME_MUTANTS, RULE_MUTANTS } from './rule-mutants.ts';
import { SCENARIOS } from './scenarios.ts';

/** Compiles the rules with one piece of their source text replaced. */
async function mutated(name: string, replacement: Replacement): Promise<Rules> {
  const folder = join(ROOT, 'server/bootstrap/rules');
  const file = join(folder, replacement.file);
  const contents = applied({ name, hazard: '', replacements: [] }, replacement, readFileSync(file, 'utf8'));
  const plugin: Plugin = {
    name: 'mutant',
    setup: (esbuild) =>
      esbuild.onLoad({ filter: /\.ts$/ }, ({ path }) => (path === file ? { contents, loader: 'ts' } : undefined)),
  };
  const options = { bundle: true, write: false, platform: 'node', format: 'cjs' } as const;
  const { outputFiles } = await build({
    ...options,
    external: ['@grpc/grpc-js'],
    entryPoints: [join(import.meta.dirname, 'lifetime-rules.ts')],
    plugins: [plugin],
  });
  const load = runInThisContext(`(module, require) => { ${outputFiles[0]?.text}; return module.exports; }`);
  return load({}, createRequire(file));
}

it.each(Object.entries(SCENARIOS))(
  'cluster bootstrap is safe in every startup order of the members: %s',
  (_, scenario) => {
    expect(enumerate(rules.decide, scenario)).toBeGreaterThan(scenario.setups.length * 5);
  },
);

it.each(RULE_MUTANTS)(
  'the bootstrap model checker detects the injected bug: $bug',
  async ({ bug, scenario, violation, ...replacement }) => {
    const broken = await mutated(bug, replacement);
    expect(() => enumerate(broken.decide, SCENARIOS[scenario])).toThrow(violation);
  },
);

it('removals, recoveries and further bootstraps give no client two histories, and stop no healthy member or client', () => {
  expect(enumerateLifetime(rules, runs({ always: 2, nightly: 3 }))).toBeGreaterThan(1_000);
});

it.each(LIFETIME_MUTANTS)(
  'the lifetime model checker detects the injected bug: $bug',
  async ({ bug, violation, ...replacement }) => {
    const broken = await mutated(bug, replacement);
    expect(() => enumerateLifetime(broken, 2)).toThrow(violation);
  },
);
