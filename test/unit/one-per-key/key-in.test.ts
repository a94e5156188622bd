import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { OptionsError } from '../../../src/base/errors.ts'
import { keyIn } from '../../../src/one-per-key/http/key-in.ts'

describe('the key of a request', () => {
  it('is a part of the path, as in Express', () => {
    const keys: Readonly<Record<string, string | undefined>> = {
      '/chats/42': '42',
      '/chats/42/messages?since=7': '42',
      '/CHATS/anna-berg.2#x': 'anna-berg.2',
      '/chats/a%2Fb%20%C3%BC': 'a/b ü',
      'http://example.org/chats/42?x': '42',
      '/chats/': undefined,
      '/chats': undefined,
      '/chats/%': undefined,
      '/chats/%FF': undefined,
      '//chats/42': undefined,
      '/other/42': undefined,
      '/': undefined,
      '*': undefined,
    }
    for (const [url, key] of Object.entries(keys)) assert.equal(keyIn('/chats/:id', { url }), key, url)
    assert.equal(keyIn('/teams/:id/board', { url: '/teams/7/board/lines' }), '7')
    assert.equal(keyIn('/teams/:id/board', { url: '/teams/7/boards' }), undefined)
  })

  it('needs a path with one parameter', () => {
    for (const path of ['chats/:id', '/chats', '/:team/:id', '/chats/:id.json', '/chats/*', '/chats/:id?'])
      assert.throws(() => keyIn(path, { url: '/' }), OptionsError, path)
  })
})
