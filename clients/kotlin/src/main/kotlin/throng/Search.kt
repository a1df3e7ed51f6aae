package throng

import throng.ffi.Command
import throng.ffi.Reply
import throng.ffi.SearchQuery
import java.time.Instant

/** The method that [Client] has for search. */
sealed class SearchMethods : ModerationMethods() {
    /**
     * Finds the messages of a group or direct chat that match [text] and all filters, newest first. Either may be left out.
     *
     * @param text words, `"quoted phrases"` and `prefixes*`, all of which must occur
     * @param channels by default, all that the user can access
     * @param since inclusive, while [until] is exclusive
     * @param cursor the [SearchPage.next] of the previous page
     * @param limit at most 50; 0 selects the server's default
     */
    suspend fun search(
        group: String,
        text: String = "",
        channels: List<String> = emptyList(),
        sender: String? = null,
        since: Instant? = null,
        until: Instant? = null,
        hasAttachment: Boolean = false,
        cursor: String? = null,
        limit: Int = 0,
    ): SearchPage {
        val query = SearchQuery(text, channels, sender, since?.native(), until?.native(), hasAttachment, cursor, limit.unsigned("limit"))
        val reply = request(Command.Search(group, query)) as Reply.FoundHits
        val hits = reply.hits.map { SearchHit(it.channel, Entry(it.message)) }
        return SearchPage(hits, reply.next, reply.missing.toInt(), reply.unindexed.toLong())
    }
}

/** A page of hits. [next] is null on the last. It may lack the hits of [missing] shards that did not respond, and of [unindexed] entries. */
class SearchPage internal constructor(
    val hits: List<SearchHit>,
    val next: String?,
    val missing: Int,
    val unindexed: Long,
)

/** A message that a search has found, in its current state. */
class SearchHit internal constructor(
    val channel: String,
    val message: Entry,
)
