import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { Frames } from './frames.ts'
import { JuteReader, JuteWriter, MalformedAnswerError } from './jute.ts'
import { readMulti, readStat, readWelcome } from './protocol.ts'

test('property: length-prefixed records are reassembled correctly wherever the network splits the stream', () => {
  fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 40 })), fc.array(fc.integer({ min: 1, max: 30 })), (all, cuts) => {
      const wire = Buffer.concat(all.map((bytes) => new JuteWriter().raw(Buffer.from(bytes)).frame()))
      const frames = new Frames()
      const seen: string[] = []
      let at = 0
      for (const length of [...cuts, wire.length]) {
        for (const record of frames.push(wire.subarray(at, at + length))) seen.push(record.toString('hex'))
        at += length
      }
      assert.deepEqual(
        seen,
        all.map((bytes) => Buffer.from(bytes).toString('hex')),
      )
    }),
  )
})

test('a record of an impossible length is refused before it is buffered', () => {
  for (const length of [-1, 2 ** 31 - 1]) {
    assert.throws(() => new Frames().push(new JuteWriter().int(length).bytes()), MalformedAnswerError)
  }
})

test('property: arbitrary bytes from a server are either parsed or refused as Malformed, and cause no other error', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      for (const read of [readMulti, readStat, (reader: JuteReader) => reader.texts()]) {
        try {
          read(new JuteReader(Buffer.from(bytes)))
        } catch (error) {
          assert.ok(error instanceof MalformedAnswerError, String(error))
        }
      }
      try {
        readWelcome(Buffer.from(bytes))
      } catch (error) {
        assert.ok(error instanceof MalformedAnswerError, String(error))
      }
    }),
  )
})

test('5.3 in the answer to a failed multi transaction, the failed step is found by its error code, because the other steps report 0 or -2', () => {
  const failure = (fault: number): Buffer => new JuteWriter().int(-1).bool(false).int(fault).int(fault).bytes()
  const end = new JuteWriter().int(-1).bool(true).int(-1).bytes()
  const outcome = (...faults: number[]) => readMulti(new JuteReader(Buffer.concat([...faults.map(failure), end])))
  assert.deepEqual(outcome(0, -103, -2), { kind: 'refused', step: 1, fault: -103 })
  assert.deepEqual(outcome(-2), { kind: 'refused', step: 0, fault: -2 })
  assert.deepEqual(readMulti(new JuteReader(end)), { kind: 'applied', written: [] })
})
