// Completes the dependencies of an unpacked archive: dependencies.js FOLDER
// Adds the native addons of all supported platforms, and writes THIRD-PARTY-NOTICES.txt.
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

/** npm installs only the addon of this machine, which would tie the archive to it. */
const ADDON = /^node_modules\/(@koromix\/koffi|@node-rs\/crc32)-/
const SUPPORTED = /-(linux|darwin)-(x64|arm64)(-gnu)?$/
const LICENCE_FILE = /^(licen[sc]e|copying|notice)/i
/** Licences that allow bundling with an attribution. Any other needs a decision by a person. */
const PERMISSIVE = /^(0BSD|Apache-2\.0|BlueOak-1\.0\.0|BSD-[23]-Clause|ISC|MIT)$/

const folder = process.argv[2]
const { packages } = JSON.parse(readFileSync(new URL('../../package-lock.json', import.meta.url)))

/** Downloads a package of the lock file, verifies its checksum and unpacks it. */
function unpack(path) {
  const { version, integrity } = packages[path]
  const name = path.replace('node_modules/', '')
  const target = join(folder, path)
  mkdirSync(target, { recursive: true })
  const argv = ['pack', `${name}@${version}`, '--prefer-offline', '--loglevel=error']
  const tarball = join(target, execFileSync('npm', argv, { cwd: target, encoding: 'utf8' }).trim())
  const actual = `sha512-${createHash('sha512').update(readFileSync(tarball)).digest('base64')}`
  if (actual !== integrity) throw new Error(`${name} does not match package-lock.json`)
  execFileSync('tar', ['-xzf', tarball, '-C', target, '--strip-components=1'])
  rmSync(tarball)
}

/** Returns the texts of a package's licences, including those of the C code that it vendors. */
function licenceTexts(path) {
  const root = join(folder, path)
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter(file => file.isFile() && LICENCE_FILE.test(file.name))
    .map(file => join(file.parentPath, file.name).slice(root.length + 1))
    .filter(file => !dirname(file).includes('node_modules'))
    .sort()
    .map(file => `--- ${file}\n\n${readFileSync(join(root, file), 'utf8').trim()}\n`)
}

function notice(path) {
  const manifest = JSON.parse(readFileSync(join(folder, path, 'package.json'), 'utf8'))
  const { name, version, license, author } = manifest
  if (
    !String(license)
      .split(' AND ')
      .every(each => PERMISSIVE.test(each))
  )
    throw new Error(`${name} has an unreviewed licence: ${license}`)
  const texts = licenceTexts(path)
  if (texts.length === 0)
    texts.push(
      `The package has no licence file. Its author is ${author?.name ?? author ?? name}.\n`
    )
  return [`${'='.repeat(100)}\n${name} ${version} (${license})\n`, ...texts].join('\n')
}

for (const path of Object.keys(packages).filter(path => ADDON.test(path))) {
  rmSync(join(folder, path), { recursive: true, force: true })
  if (SUPPORTED.test(path)) unpack(path)
}
const bundled = Object.keys(packages).filter(
  path => path !== '' && existsSync(join(folder, path, 'package.json'))
)
const heading = `LedgerMQ bundles these ${bundled.length} npm packages in node_modules.\n`
writeFileSync(join(folder, 'THIRD-PARTY-NOTICES.txt'), [heading, ...bundled.map(notice)].join('\n'))
