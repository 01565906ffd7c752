/** A Vitest reporter that ends a run with the files in which tests were skipped, and the reasons. See requirements.ts. */
import type { Reporter, TestModule } from 'vitest/node';

function describeSkipped(file: TestModule): string[] {
  const results = [...file.children.allTests()].map((test) => test.result());
  const skipped = results.filter((result) => result.state === 'skipped');
  if (skipped.length === 0) return [];
  const reasons = new Set([...(file.meta().skipReasons ?? []), ...skipped.flatMap(({ note }) => note ?? [])]);
  const reason = [...reasons].join('; ') || 'filtered out, or a hook failed';
  return [`  ${file.relativeModuleId} (${skipped.length} of ${results.length} tests): ${reason}`];
}

export default class SkippedReporter implements Reporter {
  onTestRunEnd(files: readonly TestModule[]): void {
    const lines = [...new Set(files.flatMap(describeSkipped))].toSorted();
    console.log(lines.length === 0 ? 'No test was skipped.' : ['Skipped:', ...lines].join('\n'));
  }
}
