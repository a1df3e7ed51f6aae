# The substitute android.jar has implementation classes, which refer to packages that it lacks.
-dontwarn jdk.internal.**,sun.**,java.util.logging.**,com.android.modules.**
