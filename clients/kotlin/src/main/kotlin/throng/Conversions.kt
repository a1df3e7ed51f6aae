// Conversions between the SDK's types and those of the generated bindings, which applications never see.

package throng

import throng.ffi.EntryKind
import throng.ffi.GoneReason
import java.time.Instant

/** The reason for a hidden overload: it keeps a released signature in the class file. */
internal const val FOR_COMPILED_CALLERS = "Kept for binary compatibility"

/** Saturates, because a permanent mute ends at the largest unsigned time. */
internal fun instant(ms: ULong): Instant = Instant.ofEpochMilli(ms.coerceAtMost(Long.MAX_VALUE.toULong()).toLong())

internal fun Instant.native(): ULong = coerceIn(Instant.EPOCH, instant(ULong.MAX_VALUE)).toEpochMilli().toULong()

/** An epoch has 32 unsigned bits, so a negative one is valid. */
internal fun Place.native(name: String) = throng.ffi.Place(epoch.toUInt(), seq.unsigned("$name.seq"))

internal fun Quote.native() = throng.ffi.Quote(channel, place.native("quote.place"))

internal fun Mentions.native() = throng.ffi.Mentions(all, roles, userGroups, users)

internal fun Attachment.native(): throng.ffi.Attachment {
    val (across, down, ms) = Triple(width.unsigned("width"), height.unsigned("height"), durationMs.unsigned("durationMs"))
    return throng.ffi.Attachment(id.toULong(), name, mediaType, size.unsigned("size"), across, down, ms, thumbnail?.toULong())
}

internal fun throng.ffi.Attachment.translated() =
    Attachment(id.toLong(), name, mediaType, size.toLong(), width.toInt(), height.toInt(), durationMs.toLong(), thumbnail?.toLong())

internal fun throng.ffi.Place.translated() = Place(epoch.toInt(), seq.toLong())

internal fun throng.ffi.Ack.translated() = Ack(place.translated(), instant(tsMs), repeat)

internal fun EntryKind.translated() =
    when (this) {
        EntryKind.MESSAGE -> Kind.MESSAGE
        EntryKind.MODIFY -> Kind.MODIFIED
        EntryKind.RECALL -> Kind.RECALLED
        EntryKind.DELETE -> Kind.DELETED
        EntryKind.EXPAND -> Kind.EXPANDED
        EntryKind.QUOTED -> Kind.QUOTED
        EntryKind.OTHER -> Kind.OTHER
    }

internal fun GoneReason.translated() =
    when (this) {
        GoneReason.RECALLED -> Gone.RECALLED
        GoneReason.DELETED -> Gone.DELETED
        GoneReason.TARGETED -> Gone.TARGETED
        GoneReason.RETENTION -> Gone.RETENTION
        GoneReason.NO_PERMISSION -> Gone.NO_PERMISSION
        GoneReason.OTHER -> Gone.OTHER
    }

internal fun List<throng.ffi.Reaction>.translated() = associate { it.reaction to Reaction(it.count.toInt(), it.users, it.isMine) }

internal fun throng.ffi.EntryPage.translated() = Page(entries.map(::Entry), head.translated(), oldest.toLong())

internal fun throng.ffi.BlockVersions.translated() =
    BlockVersions(changed.associate { it.block.toLong() to it.version.toLong() }, through.toLong(), head.translated(), oldest.toLong())

internal fun throng.ffi.ListView.translated(includeHidden: Boolean) = rows.filter { includeHidden || !it.isHidden }.map { it.translated() }

private fun throng.ffi.ListRow.translated() =
    ListedChannel(
        group = group,
        channel = channel,
        unread = unread.toLong(),
        mentions = mentions.toLong(),
        isPrivate = isPrivate,
        isPinned = isPinned,
        hasDraft = hasDraft,
        last = last?.translated(),
        groupTitle = groupTitle,
        title = title,
        isHidden = isHidden,
        head = head.translated(),
        read = read.translated(),
        notifications = notifications.translated(),
        badge = badge.toLong(),
        isStale = isStale,
        peer = peer,
    )

private fun throng.ffi.Preview.translated() =
    LastMessage(seq.toLong(), Instant.ofEpochSecond(atS.toLong()), isGone, sender, body?.decodeToString(), contentType)

internal fun throng.ffi.ChannelUnread.translated() = ChannelUnread(channel, unread.toLong(), mentions.toLong(), head.translated(), read.translated())

internal fun throng.ffi.GroupUnread.translated() = GroupUnread(group, unread.toLong(), mentions.toLong())

internal fun throng.ffi.MentionPage.translated() = MentionPage(mentions.map { it.translated() }, next, more, missing.toInt())

private fun throng.ffi.Mention.translated() = Mention(channel, place.translated(), instant(tsMs), sender, byName, byRole, byUserGroup, byAll)

internal fun throng.ffi.GroupChannel.translated() = GroupChannel(channel, isPrivate, isArchived, isDefault)

internal fun throng.ffi.Rights.translated() = Rights(permissions, roles, mutedUntilMs?.let(::instant))

internal fun throng.ffi.Member.translated() = Member(user, roles)

internal fun throng.ffi.MemberPage.translated() = MemberPage(members.map { it.translated() }, next, count.toLong())

internal fun throng.ffi.OnlineState.translated() =
    when (this) {
        throng.ffi.OnlineState.ONLINE -> OnlineState.ONLINE
        throng.ffi.OnlineState.OFFLINE -> OnlineState.OFFLINE
        throng.ffi.OnlineState.UNKNOWN -> OnlineState.UNKNOWN
    }

internal fun throng.ffi.Transport.translated() =
    when (this) {
        throng.ffi.Transport.QUIC -> Transport.QUIC
        throng.ffi.Transport.WEB_SOCKET -> Transport.WEB_SOCKET
    }

internal fun throng.ffi.Audience.translated() = Audience(typists, typing.toInt(), viewers?.toInt())

internal fun throng.ffi.Skip.translated() = Skip(reason.translated(), messages.toLong(), changed.map { it.toLong() }, revalidate)

private fun throng.ffi.SkipReason.translated() =
    when (this) {
        throng.ffi.SkipReason.BUSY -> SkipReason.BUSY
        throng.ffi.SkipReason.SLOW -> SkipReason.SLOW
        throng.ffi.SkipReason.OVERLOAD -> SkipReason.OVERLOAD
        throng.ffi.SkipReason.OTHER -> SkipReason.OTHER
    }

internal fun throng.ffi.Profile.translated() = Profile(user, displayName, avatarUrl, data)

internal fun throng.ffi.Heading.translated() = Heading(title, topic)

internal fun throng.ffi.SessionState.translated(): State =
    when (this) {
        is throng.ffi.SessionState.Waiting -> State.Waiting(why)
        is throng.ffi.SessionState.Open -> State.Open
        is throng.ffi.SessionState.Closed -> State.Closed(code, why)
    }
