// The built package, for the benchmarks that measure time, because that's what users run. The types come from `src`,
// so that `npm run check` needs no build.
const load = (name: string) => import(new URL(`../../dist/${name}.mjs`, import.meta.url).href)

export const { Membership }: typeof import('../../src/index.ts') = await load('index')
export type Membership = import('../../src/index.ts').Membership
export const { Cluster }: typeof import('../../src/sim/index.ts') = await load('sim')
