import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInThisContext } from 'node:vm';
import { createRequire } from 'node:module';
import { build, type Plugin } from 'esbuild';
import { expect, it } from 'vitest';
import { decide } from '../../../../server/bootstrap/rules/decide.js';
import { applied, type Replacement } from '../mutants/mutant.js';
import { ROOT } from '../mutants/mutant-copy.js';
import { enumerate } from './enumerate.js';
import { RULE_MUTANTS } from './rule-mutants.js';
import { SCENARIOS } from './scenarios.js';
import type { Decide } from './world.js';

/** Compiles `decide` with one piece of its source text replaced. */
async function mutated(name: string, replacement: Replacement): Promise<Decide> {
  const folder = join(ROOT, 'server/bootstrap/rules');
  const file = join(folder, replacement.file);
  const contents = applied({ name, hazard: '', replacements: [] }, replacement, readFileSync(file, 'utf8'));
  const plugin: Plugin = {
    name: 'mutant',
    setup: (esbuild) =>
      esbuild.onLoad({ filter: /rules/ }, ({ path }) => (path === file ? { contents, loader: 'ts' } : undefined)),
  };
  const options = { bundle: true, write: false, platform: 'node', format: 'cjs' } as const;
  const { outputFiles } = await build({ ...options, entryPoints: [join(folder, 'decide.ts')], plugins: [plugin] });
  const load = runInThisContext(`(module, require) => { ${outputFiles[0]?.text}; return module.exports.decide; }`);
  return load({}, createRequire(file));
}

it.each(Object.entries(SCENARIOS))(
  'cluster bootstrap is safe in every startup order of the members: %s',
  (_, scenario) => {
    expect(enumerate(decide, scenario)).toBeGreaterThan(scenario.setups.length * 5);
  },
);

it.each(RULE_MUTANTS)(
  'the bootstrap model checker detects the injected bug: $bug',
  async ({ bug, scenario, violation, ...replacement }) => {
    const broken = await mutated(bug, replacement);
    expect(() => enumerate(broken, SCENARIOS[scenario])).toThrow(violation);
  },
);
