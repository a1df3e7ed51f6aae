# JNA finds these classes and their members by name.
-keep class com.sun.jna.** { *; }
-keep class throng.ffi.** { *; }
-dontwarn java.awt.**

# An app that adds the AAR as a file and uses only Client need not depend on AndroidX.
-dontwarn throng.android.**
