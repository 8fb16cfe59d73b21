import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  symlinkSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'

/** Folders that hold a package. */
const PACKAGES = ['.', 'build/client', 'build/nestjs', 'build/fastify']

/**
 * Packs the packages as they are published, and installs them from their files in an empty project
 * outside of this repository. Returns its folder. The network is not needed: what a package names as
 * a dependency, and nothing else, is linked from `node_modules`.
 */
export function installPacked(): string {
  const project = mkdtempSync(join(tmpdir(), 'ledgermq-project-'))
  cpSync('test/packages/project', project, { recursive: true })
  cpSync(join(project, 'types.mts'), join(project, 'types.cts'))
  const installed: Record<string, string> = {}
  // The build is that of this run; "prepack" would make the same again.
  const folders = PACKAGES.map(folder => resolve(folder))
  const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', project, ...folders]
  const packed = execFileSync('npm', args, { encoding: 'utf8' })
  const files = [...packed.matchAll(/"filename": "([^"]+)"/g)].map(([, file]) => file)
  for (const [index, folder] of folders.entries()) {
    const file = files[index]
    const { name, dependencies, peerDependencies } = JSON.parse(
      readFileSync(join(folder, 'package.json'), 'utf8')
    ) as { name: string; dependencies?: object; peerDependencies?: object }
    const position = join(project, 'node_modules', name)
    mkdirSync(position, { recursive: true })
    execFileSync('tar', ['xzf', join(project, file!), '-C', position, '--strip-components=1'])
    installed[name] = `file:${file}`
    for (const dependency of Object.keys({ ...dependencies, ...peerDependencies })) {
      // Optional peers are not installed.
      if (!(dependency in installed) && existsSync(join('node_modules', dependency)))
        link(project, dependency)
    }
  }
  writeFileSync(join(project, 'package.json'), JSON.stringify({ dependencies: installed }))
  return project
}

/** Makes an installed package of this repository visible in the project. */
export function link(project: string, name: string): void {
  const position = join(project, 'node_modules', name)
  mkdirSync(dirname(position), { recursive: true })
  symlinkSync(resolve('node_modules', name), position)
}

/** Returns a compiler's diagnostics for files of the project; empty if they type-check. */
export function compile(
  project: string,
  tsc: string,
  name: string,
  options: { readonly module: string; readonly [name: string]: unknown },
  files = options.module.startsWith('node') ? 'types.?ts' : 'types.mts'
): string {
  const common = { strict: true, skipLibCheck: false, noEmit: true, target: 'es2022' }
  const config = { compilerOptions: { ...common, ...options }, include: [files] }
  const path = join(project, `tsconfig.${name}.json`)
  writeFileSync(path, JSON.stringify(config))
  try {
    execFileSync(process.execPath, [tsc, '-p', path], { encoding: 'utf8', stdio: 'pipe' })
    return ''
  } catch (error) {
    return (error as { stdout: string }).stdout
  }
}
