import type { SegmentRange } from '../metadata/moved.ts'
import type { MovedVisitor } from './movedFile.ts'
import type { MovedFiles } from './movedFiles.ts'

/**
 * Visits each moved message of a segment once, in log order, or those in a range of it. If the file
 * is replaced meanwhile, the scan continues in the new one. Rejects with MovedDamagedError.
 */
export function scanSegment(
  files: MovedFiles,
  segment: SegmentRange,
  visitor: MovedVisitor,
  { first, end }: SegmentRange = segment
): Promise<void> {
  let next = first
  const message: MovedVisitor['message'] = view => {
    next = view.physicalOffset + 1
    visitor.message(view)
  }
  return files.use(segment, file => file.scan({ ...visitor, message }, next, end))
}
